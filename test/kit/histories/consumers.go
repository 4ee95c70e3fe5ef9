package histories

import (
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

type consumerConfig = api.ConsumerConfig

const maxConsumers = 4

// These start the subjects of forwards and dead letters. The consumer's name follows.
const forwardPrefix, deadPrefix = "forwarded.", "dead."

type consumer struct {
	ConsumerName
	config             *consumerConfig
	paused, subscribed bool
}

// role says who takes the messages of a consumer.
type role int

const (
	puller    role = iota // a client, within a step
	worker                // a client, in the background
	forwarder             // the server
)

func (c *consumer) role() role {
	switch {
	case c.config.Push():
		return worker
	case c.config.Metadata[metakey.Forward] != "":
		return forwarder
	default:
		return puller
	}
}

func ofConsumer(move func(*generator, *consumer)) func(*generator) {
	return func(g *generator) {
		if len(g.focus.consumers) > 0 {
			move(g, pick(g, g.focus.consumers...))
		}
	}
}

func key(name string, values ...string) setting[consumerConfig] {
	return func(g *generator, c *consumerConfig) { c.Metadata = withKey(c.Metadata, name, pick(g, values...)) }
}

var commonSettings = []setting[consumerConfig]{
	func(g *generator, c *consumerConfig) { c.Description = pick(g, "", "one", "two") },
	(*generator).chooseFilters,
	func(g *generator, c *consumerConfig) { c.MaxAckPending = pick(g, 5, 40, 1000, 1000) },
	func(g *generator, c *consumerConfig) { c.SampleFreq = pick(g, "", "50%") },
	func(g *generator, c *consumerConfig) { c.HeadersOnly = g.oneIn(4) },
	func(g *generator, c *consumerConfig) { c.InactiveThreshold = pick(g, Never, Never/2) },
	key(metakey.Transform, "", "", Transform),
}

var settingsByRole = map[role][]setting[consumerConfig]{
	puller: slices.Concat(commonSettings, []setting[consumerConfig]{
		key(metakey.Filter, "", "", RedOnly),
		key(metakey.OrderBy, "", "", "", "subject", "token:2", "header:"+ColourHeader),
		(*generator).chooseDeadLetters, (*generator).chooseMaxDeliver,
		func(g *generator, c *consumerConfig) { c.AckWait = pick(g, Never, Never/2) },
		func(g *generator, c *consumerConfig) { c.Backoff = pick(g, nil, []time.Duration{Never}) },
		func(g *generator, c *consumerConfig) { c.MaxRequestBatch = pick(g, 0, 1000) },
		func(g *generator, c *consumerConfig) { c.MaxRequestExpires = pick(g, 0, Never) },
		func(g *generator, c *consumerConfig) { c.MaxRequestBytes = pick(g, 0, 1<<20) },
	}),
	worker: slices.Concat(commonSettings, []setting[consumerConfig]{
		key(metakey.Filter, "", "", RedOnly),
		key(metakey.OrderBy, "", "", "subject"),
		func(g *generator, c *consumerConfig) { c.RateLimit = pick[uint64](g, 0, 1<<30) },
	}),
	forwarder: slices.Concat(commonSettings, []setting[consumerConfig]{(*generator).chooseDestination}),
}

func (g *generator) chooseDestination(c *consumerConfig) {
	key(metakey.Forward, forwardPrefix+c.Durable+".one", forwardPrefix+c.Durable+".two")(g, c)
}

func (g *generator) chooseFilters(c *consumerConfig) {
	a, b, all := g.focus.name+".a.*", g.focus.name+".b.*", g.focus.name+".*.*"
	c.FilterSubject = pick(g, "", "", a, a, b, g.focus.name+".c.*", all)
	c.FilterSubjects = nil
	if c.FilterSubject == "" && g.oneIn(2) {
		c.FilterSubjects = []string{a, b}
	}
}

func (g *generator) chooseDeadLetters(c *consumerConfig) {
	if c.AckPolicy == api.AckExplicit {
		key(metakey.DeadLetter, "", deadPrefix+c.Durable, deadPrefix+c.Durable)(g, c)
	}
}

func (g *generator) chooseMaxDeliver(c *consumerConfig) { c.MaxDeliver = pick(g, 0, 0, 2, 3) }

// accepts reports whether the focus can have a consumer beside its others.
func (g *generator) accepts(config *consumerConfig) bool {
	c := clone(config)
	place := &api.ConsumerPlace{Stream: g.completed(g.streams[g.focus.name])}
	isQueue := place.Stream.Retention == api.WorkQueueRetention
	switch {
	case c.Complete(place, false) != nil || c.Check(place) != nil:
		return false
	case c.Metadata[metakey.OrderBy] != "" && c.AckPolicy != api.AckExplicit:
		return false
	case c.Metadata[metakey.OrderBy] != "" && !c.Push() && c.MaxAckPending < 1000:
		// Keys have no order among each other, so it would be open which of them get the room.
		return false
	case !isQueue:
		return true
	}
	var others []*consumerConfig
	for _, other := range g.focus.consumers {
		if other.Consumer != c.Durable {
			others = append(others, other.config)
		}
	}
	return c.Metadata[metakey.Filter] == "" && c.CheckWorkQueue(slices.Values(others)) == nil
}

func (g *generator) canUpdateConsumer(_, next *consumerConfig) bool { return g.accepts(next) }

func (g *generator) createConsumer() {
	o := g.focus
	name := fmt.Sprint("c", g.nextSerial())
	c := &consumer{ConsumerName: ConsumerName{o.name, name}, config: &consumerConfig{
		Durable: name, Name: name, AckPolicy: api.AckExplicit, AckWait: Never, MaxAckPending: 1000,
	}}
	g.chooseFilters(c.config)
	g.chooseRole(c.config)
	if g.streams[o.name].Retention != api.WorkQueueRetention {
		g.chooseStart(c.config)
	}
	if len(o.consumers) == maxConsumers || !g.accepts(c.config) {
		return
	}
	if configs := edits(g, c.config, settingsByRole[c.role()], 9, g.canUpdateConsumer); len(configs) > 0 {
		c.config = configs[len(configs)-1]
	}
	o.consumers = append(o.consumers, c)
	g.add(CreateConsumer{c.ConsumerName, c.config})
}

// chooseRole sets the fields of a role that no update can change.
func (g *generator) chooseRole(c *consumerConfig) {
	switch r := pick(g, puller, puller, worker, forwarder); {
	case r == puller || g.focus.shape == bounded:
		c.MaxWaiting = pick(g, 0, 10)
		c.AckPolicy = pick(g, api.AckExplicit, api.AckExplicit, api.AckExplicit, api.AckExplicit, api.AckAll)
		c.PriorityPolicy = pick(g, api.PriorityNone, api.PriorityNone, api.PriorityOverflow, api.PriorityPrioritized)
		if c.PriorityPolicy != api.PriorityNone {
			c.PriorityGroups = []string{"group"}
		}
	case r == worker:
		c.AckWait = time.Second // a failure can lose a delivery or its acknowledgement
		c.DeliverSubject = "worker." + c.Durable
		c.DeliverGroup = pick(g, "", "group")
		if c.DeliverGroup == "" && g.oneIn(2) {
			c.FlowControl = true
			c.IdleHeartbeat = time.Second
		}
	default:
		c.Metadata = withKey(nil, metakey.Forward, forwardPrefix+c.Durable+".one")
	}
}

func (g *generator) chooseStart(c *consumerConfig) {
	c.DeliverPolicy = pick(g, api.DeliverAll, api.DeliverAll, api.DeliverAll, api.DeliverAll, api.DeliverNew,
		api.DeliverLast, api.DeliverLastPerSubject, api.DeliverByStartSequence, api.DeliverByStartTime)
	switch c.DeliverPolicy {
	case api.DeliverByStartSequence:
		c.StartSequence = 1 + g.Uint64N(20)
	case api.DeliverByStartTime:
		c.StartTime = &longAgo
	}
}

func (g *generator) editConsumer(c *consumer) {
	if g.oneIn(4) {
		g.changeConsumer(c, []setting[consumerConfig]{(*generator).chooseFilters}, 1)
	} else {
		g.changeConsumer(c, settingsByRole[c.role()], pick(g, 2, 5, 10))
	}
}

func (g *generator) changeConsumer(c *consumer, settings []setting[consumerConfig], n int) {
	configs := edits(g, c.config, settings, n, g.canUpdateConsumer)
	if len(configs) > 0 {
		c.config = configs[len(configs)-1]
		g.addDisturbed(Step{Action: EditConsumer{c.ConsumerName, configs}})
	}
}

func (g *generator) deleteConsumer(c *consumer) {
	g.focus.consumers = slices.DeleteFunc(g.focus.consumers, func(other *consumer) bool { return other == c })
	g.addDisturbed(Step{Action: DeleteConsumer{c.ConsumerName}})
}

func (g *generator) pauseConsumer(c *consumer) {
	c.paused = !c.paused
	g.addDisturbed(Step{Action: PauseConsumer{c.ConsumerName, c.paused}})
}

func (g *generator) resetConsumer(c *consumer) {
	if c.role() == puller {
		g.addDisturbed(Step{Action: ResetConsumer{c.ConsumerName}})
	}
}

func (g *generator) answers() []string {
	return pick(g, []string{Ack}, []string{Nak}, []string{Nak}, []string{Term, Ack},
		[]string{Ack, InProgress, Nak, Term}, []string{InProgress, Ack, Ack})
}

// consume fetches from a pull consumer, or starts or ends a worker.
func (g *generator) consume(c *consumer) {
	switch {
	case c.role() == puller:
		fetch := Fetch{c.ConsumerName, pick(g, 1, 1, 4), pick(g, 1, 4, 12, 12, 300), g.answers()}
		g.addDisturbed(Step{Action: fetch})
	case c.role() == worker && c.subscribed:
		c.subscribed = false
		g.add(Subscribe{c.ConsumerName, false})
	case c.role() == worker:
		c.subscribed = true
		g.addRelease(Subscribe{c.ConsumerName, true})
	}
}

func (g *generator) answerHeld(c *consumer) {
	if c.role() == puller {
		g.addDisturbed(Step{Action: AnswerHeld{c.ConsumerName, g.answers()}})
	}
}
