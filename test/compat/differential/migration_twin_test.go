package differential

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

var twinSeeds = flag.Uint64("twins", testsize.Pick[uint64](20, 500), "how many seeds TestMigratedTwin runs")

// The most operations before the move, and the number after it.
const stepsBeforeMove, stepsAfterMove = 50, 12

// changes are the operations that matter before a move, with more weight on consumers and on streams that they drain.
var changes = []operation{
	{4, createStream}, {3, createRetainingStream}, {4, updateStream}, {1, deleteStream}, {2, purgeStream},
	{3, deleteMessage}, {16, publish}, {2, publishAtomicBatch}, {1, publishFastBatch}, {3, useBucket},
	{10, createConsumer}, {3, updateConsumer}, {1, deleteConsumer}, {1, pauseConsumer}, {1, resetConsumer},
	{14, consume}, {10, acknowledge}, {1, restartServers},
}

// movedPause is what pausing a consumer changes, as a cutover does also if it then refuses.
var movedPause = newDifferenceTable(
	knownDifference{
		operation: "consumer .*|invalid request", path: `.*config\.(pause_until|metadata\._nats\.req\.level)`,
		when:   pauseHasEnded,
		reason: "The deadline of a pause that has ended is not kept.",
	},
	knownDifference{
		operation: "count of unasked message", path: `\$JS.EVENT.ADVISORY.CONSUMER.PAUSE.*"paused":false.*`,
		reason: "Likewise, so removing that deadline is no change.",
	},
)

// movedDifferences are those that the guide to migration names.
var movedDifferences = newDifferenceTable(
	knownDifference{
		operation: "consumer .*|invalid request", path: `.*num_redelivered`,
		reason: "Delivery counts start over.",
	},
	knownDifference{
		operation: "stream .*|invalid request", path: `.*sources\.\d+\.seq`, when: trellisIsHigher,
		reason: "A source's position moves past the messages that its filter leaves out.",
	},
)

func pauseHasEnded(d difference) bool {
	config, _, _ := strings.Cut(d.path, ".config.")
	until := both(d.responses, func(response any) any {
		return field(response, append(strings.Split(config, "."), "config", "pause_until")...)
	})
	ended := func(until any) bool { return until == missing || strings.HasPrefix(fmt.Sprint(until), "2001-") }
	return until.trellis != until.reference && ended(until.trellis) && ended(until.reference)
}

// createRetainingStream creates a work queue or an interest stream, with a consumer that soon gives messages up.
func createRetainingStream(g *generator) {
	name := pick(g, "P", "Q")
	if g.state.streams[name] == nil {
		c := g.streamConfig(name)
		c["retention"] = pick(g, "interest", "interest", "workqueue")
		g.call(api("stream create", "STREAM.CREATE."+name, c))
	}
	c := object{"durable_name": "impatient", "ack_policy": "explicit", "ack_wait": decades}
	c["max_deliver"] = pick(g, 1, 2)
	if g.unsafeRefilter(name, "impatient", c) {
		return
	}
	g.call(api("consumer create", "CONSUMER.CREATE."+name+".impatient", object{"stream_name": name, "config": c}))
}

// widenFilter adds a consumer whose filter grows while its first messages are unacknowledged.
func widenFilter(g *generator) {
	g.call(api("stream create", "STREAM.CREATE.W", object{"name": "W", "subjects": []string{"w.>"}}))
	if g.state.streams["W"] == nil { // the account is at a limit
		return
	}
	send := func(subject string) { g.send(g.account, request{operation: "publish", subject: subject}) }
	c := object{"durable_name": "widened", "ack_policy": "explicit", "ack_wait": decades}
	c["deliver_policy"] = pick(g, "new", "new", "last", "all")
	setFilter := func(operation, filter string) {
		c["filter_subject"] = filter
		g.call(api(operation, "CONSUMER.CREATE.W.widened", object{"stream_name": "W", "config": c}))
	}
	send("w.x.1")
	setFilter("consumer create", "w.x.1")
	if g.state.streams["W"].consumers["widened"] == nil {
		return
	}
	for _, subject := range []string{pick(g, "w.x.1", "w.x.2"), "w.x.2", "w.x.1"} {
		send(subject)
	}
	g.converge()
	pending := g.state.streams["W"].consumers["widened"].NumPending
	g.keepDeliveries(g.change(g.account, pull("W.widened", object{"batch": pending, "no_wait": true})))
	setFilter("consumer update", "w.x.*")
}

// pauseForAWhile sets a deadline that a cutover must move to the new side, and extend on the old one.
func pauseForAWhile(g *generator) {
	body := object{"pause_until": "2096-02-29T12:00:00.123456789Z"}
	g.call(api("consumer pause", "CONSUMER.PAUSE."+g.consumerPath(), body))
}

// TestMigratedTwin runs one random history on two nats-servers, and moves one of them to Trellis at a random point.
func TestMigratedTwin(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*twinSeeds; seed++ {
		t.Run(fmt.Sprintf("seed_%d", seed), func(t *testing.T) {
			t.Parallel()
			w := newTwins(t, seed)
			for range 2 {
				createStream(w.generator)
			}
			w.steps(changes, w.IntN(stepsBeforeMove/2))
			if w.chance(40) {
				w.migrate("sync --once")
			}
			w.steps(changes, 5+w.IntN(stepsBeforeMove/2-5))
			for len(w.state.streams) == 0 {
				createStream(w.generator)
			}
			w.steps([]operation{{1, widenFilter}}, 1)
			w.steps([]operation{{1, updateConsumer}, {2, pauseForAWhile}}, 2)
			w.move()
			w.steps(operations, stepsAfterMove)
			w.drainAll()
			w.requireSilence()
		})
	}
}

// twins is a run whose second server begins as nats-server and ends as Trellis.
type twins struct {
	*generator
	old, new *server.Server
	received map[string]bool // the acknowledgement subjects of all deliveries that still have their consumer

	republished *nats.Subscription // on the old side
	leftBehind  inventory
}

func newTwins(t *testing.T, seed uint64) *twins {
	r := &run{
		t: t, account: "OPEN", repeat: fmt.Sprintf("-run TestMigratedTwin -first %d -twins 1", seed),
		targets: []*target{{name: "nats-server", program: referenceBinary}, {name: "twin", program: referenceBinary}},
	}
	if seed%5 == 0 {
		r.account = "LIMITED"
	}
	r.tolerates = func(d difference) bool { // between two nats-servers, either may be the one that errs
		d.pair, d.responses = pair[any]{d.reference, d.trellis}, pair[any]{d.responses.reference, d.responses.trellis}
		return intended.lists(d) || movedPause.lists(d)
	}
	r.startAll()
	return &twins{generator: &generator{run: r, Rand: rand.New(rand.NewPCG(seed, 1))}, received: make(map[string]bool)}
}

func (w *twins) steps(from []operation, n int) {
	weighted := byWeight(from)
	for range n {
		w.step(weighted)
		for _, subject := range w.deliveries {
			w.received[subject] = true
		}
		maps.DeleteFunc(w.received, func(subject string, _ bool) bool { return w.consumerOf(subject) == nil })
	}
}

func (w *twins) url(s *server.Server) string { return s.URL(w.account + ":secret") }

func (w *twins) connect(s *server.Server) tenant {
	return tenant{w.t, natsgo.Connect(w.t, w.url(s), nats.NoReconnect())}
}

// refusal matches what the command rightly refuses in these histories.
var refusal = regexp.MustCompile(`stream "(\w+)": .*` +
	`(maximum consumers limit|max_msg_size is|has given it up at max_deliver|been superseded|earlier filter)`)

// notes matches the lines that are no refusal.
var notes = regexp.MustCompile(`(?m)^Note: .*`)

// migrate runs a command. After a refusal, it applies the remedy to both servers and runs it again.
func (w *twins) migrate(command string) {
	if w.new == nil {
		w.new = server.Start(w.t, server.Options{Config: config})
	}
	flags := []string{"--from", w.url(w.targets[1].server), "--to", w.url(w.new)}
	for remedied := make(map[string]bool); ; {
		w.record("migrate %s", command)
		output, err := migrateCommand(w.t, command, flags).CombinedOutput()
		if err == nil && !strings.Contains(string(output), "may not stay as a rollback needs it") {
			return
		}
		found := refusal.FindStringSubmatch(notes.ReplaceAllString(string(output), ""))
		if found == nil || remedied[found[1]+found[2]] || strings.Contains(string(output), "Closing the old side") {
			w.fail(fmt.Errorf("exit: %v\n%s", err, output))
		}
		remedied[found[1]+found[2]] = true
		w.remedy(w.state.streams[found[1]], found[2])
	}
}

func (w *twins) remedy(s *streamState, reason string) {
	name := s.Config.Name
	w.disconnect() // the advisories of the command's pauses concern only one server
	if strings.Contains(reason, "max_deliver") || strings.Contains(reason, "superseded") || reason == "earlier filter" {
		w.record("drain the consumers of %s", name)
		for _, target := range w.targets {
			a := w.connect(target.server)
			for _, consumer := range slices.Sorted(maps.Keys(s.consumers)) {
				w.acknowledgeAbove(a, name+"."+consumer, 0)
				w.drain(a, name+"."+consumer)
			}
		}
	}
	for _, target := range w.targets {
		w.connectTo(target)
	}
	s.config["max_consumers"], s.config["max_msg_size"] = -1, -1
	w.change(w.account, api("stream update", "STREAM.UPDATE."+name, s.config))
}

// move replaces the twin with Trellis. That is restarted before or after the deliveries in flight have been settled.
func (w *twins) move() {
	twin := w.targets[1]
	w.old = twin.server
	old := w.connect(w.old)
	w.republished = natsgo.Subscribe(w.t, old.nc, republishPrefix+".>")
	w.migrate("cutover --yes")
	w.leftBehind = positions(old)

	w.disconnect()
	w.tolerates = slices.Concat(movedDifferences, movedPause).lists
	twin.name, twin.program = "Trellis", server.Binary(w.t)
	twin.server = w.new
	restartsFirst := w.chance(50)
	if restartsFirst {
		w.restartProcesses(false)
		w.disconnect()
	}
	w.settleInFlight()
	for _, target := range w.targets {
		w.connectTo(target)
	}
	w.state.streams = nil // so that all messages are compared again
	w.converge()
	w.refreshConsumers()
	if !restartsFirst {
		w.restart(false)
	}
}

// settleInFlight drains the consumers that had unacknowledged messages at the move. Trellis must deliver those, and
// may repeat others above the ack floor. A reset then gives both the same delivery numbers again.
func (w *twins) settleInFlight() {
	reference, moved := w.connect(w.targets[0].server), w.connect(w.targets[1].server)
	for _, stream := range list(reference.api("STREAM.NAMES", ""), "streams") {
		for _, info := range list(reference.api(fmt.Sprint("CONSUMER.LIST.", stream), ""), "consumers") {
			if number(info, "num_ack_pending") == 0 {
				continue
			}
			path := fmt.Sprint(stream, ".", field(info, "name"))
			floor, delivered := number(info, "ack_floor", "stream_seq"), number(info, "delivered", "stream_seq")
			w.record("drain %s, which has unacknowledged messages above %d and up to %d", path, floor, delivered)
			want := append(w.acknowledgeAbove(reference, path, floor), w.drain(reference, path)...)
			got := w.drain(moved, path)
			unexpected := func(seq uint64) bool {
				return !slices.Contains(want, seq) && (seq <= floor || seq > delivered)
			}
			lost := func(seq uint64) bool { return !slices.Contains(got, seq) }
			if slices.ContainsFunc(got, unexpected) || slices.ContainsFunc(want, lost) {
				w.fail(fmt.Errorf("%s: Trellis delivers %v, nats-server %v", path, got, want))
			}
			reference.api("CONSUMER.RESET."+path, "")
			moved.api("CONSUMER.RESET."+path, "")
		}
	}
	w.deliveries = nil
	clear(w.received)
}

// drainBoth requires a consumer to deliver the same rest on both servers.
func (w *twins) drainBoth(reference, moved tenant, path string) {
	if got, want := w.drain(moved, path), w.drain(reference, path); !slices.Equal(got, want) {
		w.fail(fmt.Errorf("%s: Trellis delivers %v, nats-server %v", path, got, want))
	}
}

// acknowledgeAbove acknowledges a consumer's deliveries above a sequence, and returns those that were outstanding.
func (w *twins) acknowledgeAbove(a tenant, path string, floor uint64) (outstanding []uint64) {
	stream, _, _ := strings.Cut(path, ".")
	pending := func() uint64 { return number(a.api("CONSUMER.INFO."+path, ""), "num_ack_pending") }
	for _, subject := range slices.Sorted(maps.Keys(w.received)) {
		seq := number(strings.Split(subject, ".")[5])
		if !strings.HasPrefix(subject, "$JS.ACK."+path+".") || seq <= floor {
			continue
		}
		before := pending()
		stored := field(a.try(apiPrefix+"STREAM.MSG.GET."+stream, encode(object{"seq": seq})), "message") != missing
		_, err := a.nc.Request(subject, nil, server.Patience)
		a.must(err)
		if stored && pending() < before {
			outstanding = append(outstanding, seq)
		}
	}
	return outstanding
}

// drain resumes a consumer, acknowledges all that it delivers, and returns those sequences.
func (w *twins) drain(a tenant, path string) (seqs []uint64) {
	a.api("CONSUMER.PAUSE."+path, "")
	inbox, isPush := field(a.api("CONSUMER.INFO."+path, ""), "config", "deliver_subject").(string)
	if inbox == missing {
		inbox, isPush = nats.NewInbox(), false
	}
	deliveries := natsgo.Subscribe(w.t, a.nc, inbox)
	defer func() { a.must(deliveries.Unsubscribe()) }()
	w.eventually(func() error {
		if !isPush {
			body := []byte(`{"batch":2,"no_wait":true}`)
			a.must(a.nc.PublishRequest(apiPrefix+"CONSUMER.MSG.NEXT."+path, inbox, body))
		}
		info := a.api("CONSUMER.INFO."+path, "")
		for m, err := deliveries.NextMsg(0); err == nil; m, err = deliveries.NextMsg(0) {
			if m.Reply != "" {
				seqs = append(seqs, number(strings.Split(m.Reply, ".")[5]))
			}
			if m.Reply != "" && field(info, "config", "ack_policy") != "none" {
				_, err := a.nc.Request(m.Reply, nil, server.Patience)
				a.must(err)
			}
		}
		if number(info, "num_pending")+number(info, "num_ack_pending") > 0 {
			return fmt.Errorf("after %v, %s has more: %s", seqs, path, encode(info))
		}
		return nil
	})
	return seqs
}

// drainAll acknowledges what is outstanding, and requires every consumer to deliver the same rest on both servers.
func (w *twins) drainAll() {
	var acks []request
	for _, subject := range slices.Sorted(maps.Keys(w.received)) {
		if w.consumerOf(subject).NumAckPending > 0 {
			acks = append(acks, request{operation: "acknowledge", subject: subject})
		}
	}
	w.change(w.account, acks...)
	w.record("drain all consumers")
	reference, moved := w.connect(w.targets[0].server), w.connect(w.targets[1].server)
	for name, s := range w.state.streams {
		for consumer := range s.consumers {
			w.drainBoth(reference, moved, name+"."+consumer)
		}
	}
	w.converge()
}

// positions returns how far the streams and consumers of an account have come.
func positions(a tenant) inventory {
	all := make(inventory)
	for _, s := range list(a.api("STREAM.LIST", ""), "streams") {
		name := fmt.Sprint(field(s, "config", "name"))
		all[name] = encode(field(s, "state", "last_seq"))
		for _, c := range list(a.api("CONSUMER.LIST."+name, ""), "consumers") {
			all[fmt.Sprint(name, " ", field(c, "name"))] = encode(field(c, "delivered", "consumer_seq"))
		}
	}
	return all
}

// requireSilence offers the old side messages and readers. It must store, deliver and republish nothing.
func (w *twins) requireSilence() {
	old := w.connect(w.old)
	deliveries := natsgo.Subscribe(w.t, old.nc, nats.NewInbox())
	for key := range w.leftBehind {
		stream, consumer, isConsumer := strings.Cut(key, " ")
		if !isConsumer {
			old.must(old.nc.Publish(prefix(stream)+".x.1", nil))
			continue
		}
		until := field(old.api("CONSUMER.INFO."+stream+"."+consumer, ""), "config", "pause_until")
		if until != missing && fmt.Sprint(until) < distantFuture {
			w.fail(fmt.Errorf("%s resumes on the old side at %v", key, until))
		}
		natsgo.Subscribe(w.t, old.nc, "deliver."+stream+"."+consumer)
		old.must(old.nc.PublishRequest(apiPrefix+"CONSUMER.MSG.NEXT."+stream+"."+consumer, deliveries.Subject, nil))
	}
	w.leftBehind.require(w.t, positions(old))
	if m, err := w.republished.NextMsg(0); err == nil {
		w.fail(fmt.Errorf("the old side has republished on %s", m.Subject))
	}
}
