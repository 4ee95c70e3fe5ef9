package histories

import (
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

type streamConfig = api.StreamConfig

// longAgo is a start time before all messages.
var longAgo = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// RepublishPrefix starts the subjects on which origins republish their messages.
const RepublishPrefix = "republished."

var originSettings = []setting[streamConfig]{
	func(g *generator, c *streamConfig) { c.Description = pick(g, "", "one", "two") },
	func(g *generator, c *streamConfig) {
		c.Subjects = pick(g, []string{c.Name + ".>"}, []string{c.Name + ".>", "also." + c.Name})
	},
	(*generator).chooseRetention,
	// No limit removes messages between the single edits that it would not remove after the joint one.
	limit(func(_ *generator, c *streamConfig) { c.Discard = api.DiscardNew }),
	limit(func(g *generator, c *streamConfig) { c.MaxPerSubject = pick[int64](g, 0, 1, 3, 3) }),
	limit(func(g *generator, c *streamConfig) { c.MaxMsgs = pick[int64](g, 0, 0, 20, 400) }),
	limit(func(g *generator, c *streamConfig) { c.MaxBytes = pick[int64](g, 0, 3000, 3000, 60_000) }),
	limit(func(g *generator, c *streamConfig) { c.DiscardNewPerSubject = g.oneIn(4) }),
	limit(func(g *generator, c *streamConfig) { c.Discard = pick(g, c.Discard, api.DiscardOld) }),
	func(g *generator, c *streamConfig) { c.MaxMsgSize = pick[int32](g, 0, 0, 600) },
	func(g *generator, c *streamConfig) { c.MaxAge = pick(g, 0, 2*Never) },
	func(g *generator, c *streamConfig) { c.Window = pick(g, Never, Never/2) },
	func(g *generator, c *streamConfig) { c.MaxConsumers = pick(g, 0, maxConsumers) },
	func(g *generator, c *streamConfig) {
		limits := api.ConsumerLimits{InactiveThreshold: Never, MaxAckPending: 1000}
		c.ConsumerLimits = pick(g, api.ConsumerLimits{}, limits)
	},
	func(g *generator, c *streamConfig) {
		c.Placement = pick(g, nil, &api.Placement{Tags: []string{ServerTag}})
	},
	func(g *generator, c *streamConfig) { c.Compression = pick(g, api.NoCompression, api.S2Compression) },
	func(g *generator, c *streamConfig) {
		c.SubjectTransform = pick(g, nil, &api.SubjectTransform{Source: c.Name + ".c.>", Destination: c.Name + ".b.>"})
	},
	func(g *generator, c *streamConfig) {
		to := &api.Republish{Source: c.Name + ".>", Destination: RepublishPrefix + c.Name + ".>"}
		to.HeadersOnly = g.oneIn(2)
		c.Republish = pick(g, nil, to)
	},
	func(g *generator, c *streamConfig) { c.AllowDirect = !g.oneIn(4) },
	func(g *generator, c *streamConfig) { c.DenyDelete = g.oneIn(4) },
	func(g *generator, c *streamConfig) { c.DenyPurge = g.oneIn(6) },
	func(g *generator, c *streamConfig) { c.AllowRollup = !g.oneIn(4) },
	func(g *generator, c *streamConfig) { c.AllowMsgTTL = !g.oneIn(4) },
	func(g *generator, c *streamConfig) { c.MarkerTTL = pick(g, 0, 0, Never) },
	func(g *generator, c *streamConfig) { c.AllowAtomic = !g.oneIn(8) },
	func(g *generator, c *streamConfig) { c.AllowBatched = !g.oneIn(8) },
	func(g *generator, c *streamConfig) { c.AllowSchedules = g.oneIn(3) },
	func(g *generator, c *streamConfig) {
		c.Metadata = withKey(c.Metadata, metakey.ReadBySubject, pick(g, "", "true"))
	},
}

// limit restricts a setting to the origins that can have limits.
func limit(change setting[streamConfig]) setting[streamConfig] {
	return func(g *generator, c *streamConfig) {
		if g.focus.shape.hasLimits() {
			change(g, c)
		}
	}
}

func (g *generator) chooseRetention(c *streamConfig) {
	if g.focus.shape == flowing || g.focus.shape == bounded {
		c.Retention = pick(g, api.LimitsRetention, api.InterestRetention)
	}
}

// completed returns a configuration as the server stores it, or nil if the server refuses it.
func (g *generator) completed(c *streamConfig) *streamConfig {
	c = clone(c)
	rules := api.StreamRules{Stream: func(name string) *streamConfig { return g.streams[name] }}
	if c.Complete(&rules) != nil {
		return nil
	}
	return c
}

func (g *generator) canUpdateStream(old, next *streamConfig) bool {
	// As in nats-server, each update of a copy looks at these settings of its upstream again, and a move is an update.
	mirror := g.streams[mirrorOf(next.Name)]
	if mirror != nil && next.AllowDirect != old.AllowDirect {
		return false
	}
	isRefused := mirror != nil && Refuses(mirror) || g.isSourced(next.Name) && Refuses(g.streams[Sourced])
	if isRefused && next.MaxMsgSize != 0 {
		return false
	}
	next = g.completed(next)
	return next != nil && next.Succeed(g.completed(old)) == nil
}

func (g *generator) createStreams() {
	g.createStream(&streamConfig{Name: Forwarded, Subjects: []string{forwardPrefix + ">"}, Window: Never})
	g.createStream(&streamConfig{Name: Dead, Subjects: []string{deadPrefix + ">"}, Window: Never})
	g.origins = []*origin{
		{name: "A", shape: flowing}, {name: "B", shape: pick(g, jobs, jobs, bounded)},
		{name: "C", shape: pick(g, archive, counters, bounded)},
	}
	for _, o := range g.origins {
		g.focus = o
		g.createOrigin()
		if g.oneIn(2) {
			g.createMirror()
		}
	}
	g.focus = g.origins[0]
	g.createStream(&streamConfig{Name: Sourced, Sources: []*api.StreamSource{g.source()}})
}

func (g *generator) createStream(c *streamConfig) {
	g.streams[c.Name] = c
	g.add(CreateStream{c})
}

func (g *generator) createOrigin() {
	o := g.focus
	c := &streamConfig{
		Name: o.name, Subjects: []string{o.name + ".>"}, Window: Never, FirstSeq: pick[uint64](g, 0, 0, 10),
		AllowCounter: o.shape == counters,
	}
	if o.shape == jobs || o.shape == bounded && g.oneIn(3) {
		c.Retention = api.WorkQueueRetention
	}
	switch {
	case g.oneIn(20):
		c.Storage = api.MemoryStorage
	case g.oneIn(12) && !g.Clustered:
		c.PersistMode = api.AsyncPersistMode
	case g.oneIn(4):
		c.Metadata = withKey(nil, metakey.Store, OtherStore)
	}
	if configs := edits(g, c, originSettings, len(originSettings)*3/4, g.canUpdateStream); len(configs) > 0 {
		c = configs[len(configs)-1]
	}
	if o.shape.hasLimits() && g.oneIn(3) { // a bucket
		c.MaxPerSubject = 1
		c.MaxMsgs = 0
		c.MaxBytes = 0
	}
	g.createStream(c)
	for range 3 {
		g.createConsumer()
	}
}

// replaceOrigin leaves out the streams with copies: a mirror stops when its upstream uses sequences again.
func (g *generator) replaceOrigin() {
	if o := g.focus; !o.shape.canBeCopied() {
		g.add(DeleteStream{o.name})
		o.consumers = nil
		g.createOrigin()
	}
}

// editStream returns the action for a series of configurations, which must not be empty.
func (g *generator) editStream(configs ...*streamConfig) EditStream {
	last := configs[len(configs)-1]
	g.streams[last.Name] = last
	return EditStream{configs}
}

func (g *generator) editOrigin() { g.changeOrigin(originSettings, pick(g, 2, 6, 12)) }

func (g *generator) editRetention() {
	g.changeOrigin([]setting[streamConfig]{(*generator).chooseRetention}, 1)
}

func (g *generator) changeOrigin(settings []setting[streamConfig], n int) {
	configs := edits(g, g.streams[g.focus.name], settings, n, g.canUpdateStream)
	if len(configs) > 0 {
		g.addDisturbed(Step{Action: g.editStream(configs...)})
	}
}

// seal is for the end of a history, since nothing can follow it.
func (g *generator) seal() {
	g.focus = pick(g, g.origins...)
	c := clone(g.streams[g.focus.name])
	c.Sealed = true
	c.Discard = api.DiscardNew // sealing implies all these
	c.MaxAge = 0
	c.DenyDelete = true
	c.DenyPurge = true
	c.AllowRollup = false
	g.add(g.editStream(c))
	g.addDisturbed(Step{})
	g.publishFew()
}

func (g *generator) removeMessages() {
	name := g.focus.name
	if g.oneIn(2) {
		g.addDisturbed(Step{Action: DeleteMessage{name, g.IntN(1000)}})
		return
	}
	request := api.PurgeRequest{Subject: pick(g, "", name+".a.*", g.subject()), Keep: pick[uint64](g, 0, 1, 5)}
	g.addDisturbed(Step{Action: Purge{name, request}})
}

// directGet leaves out a stream for which a mirror may answer, since that can have other messages.
func (g *generator) directGet() {
	mirror := g.streams[mirrorOf(g.focus.name)]
	if g.streams[g.focus.name].AllowDirect && mirror == nil {
		g.add(DirectGet{g.focus.name, g.subject()})
	}
}

func mirrorOf(origin string) string { return origin + "_MIRROR" }

// source returns a way to copy the focus. Each copies the subjects of traffic.
func (g *generator) source() *api.StreamSource {
	name := g.focus.name
	s := &api.StreamSource{Name: name}
	switch g.IntN(5) {
	case 0, 1:
		s.FilterSubject = name + ".a.*"
	case 2:
		s.FilterSubject = name + ".*.*"
	case 3:
		for _, group := range []string{"a", "b"} {
			from := fmt.Sprintf("%s.%s.>", name, group)
			s.Transforms = append(s.Transforms, api.SubjectTransform{Source: from, Destination: from})
		}
	}
	return s
}

func (g *generator) createMirror() {
	name := mirrorOf(g.focus.name)
	if !g.focus.shape.canBeCopied() || g.streams[name] != nil {
		return
	}
	c := &streamConfig{Name: name, Mirror: g.source(), MirrorDirect: g.streams[g.focus.name].AllowDirect}
	switch g.IntN(4) {
	case 0:
		c.Mirror.StartSeq = 3
	case 1:
		c.Mirror.StartTime = &longAgo
	}
	g.createStream(c)
}

func (g *generator) isSourced(name string) bool {
	c := g.streams[Sourced]
	return c != nil && slices.ContainsFunc(c.Sources, func(s *api.StreamSource) bool { return s.Name == name })
}

// editSources adds the source of the focus, removes it, or changes its filter.
func (g *generator) editSources() {
	name := g.focus.name
	if !g.focus.shape.canBeCopied() {
		return
	}
	c := clone(g.streams[Sourced])
	c.Sources = slices.DeleteFunc(c.Sources, func(s *api.StreamSource) bool { return s.Name == name })
	var step Step
	if len(c.Sources) == 0 || !g.oneIn(3) {
		c.Sources = append(c.Sources, g.source())
		if g.isSourced(name) && g.oneIn(2) {
			step.Traffic = g.traffic()
		}
	}
	if g.canUpdateStream(g.streams[Sourced], c) {
		step.Action = g.editStream(c)
		g.addDisturbed(step)
	}
}

// toggleOutage makes a stream refuse its copies, or take them again.
func (g *generator) toggleOutage() {
	if name := pick(g, Sourced, mirrorOf(g.focus.name), Forwarded, Dead); g.streams[name] != nil {
		g.toggleOutageOf(name)
	}
}

func (g *generator) toggleOutageOf(name string) {
	c := clone(g.streams[name])
	prefix, hasSubjects := map[string]string{Forwarded: forwardPrefix, Dead: deadPrefix}[name]
	switch {
	case hasSubjects && Refuses(c):
		c.Subjects = []string{prefix + ">"}
		g.addRelease(g.editStream(c))
		return
	case hasSubjects:
		c.Subjects = []string{downSubject(name)}
	case Refuses(c):
		c.MaxMsgSize = 0
	default:
		c.MaxMsgSize = refusingSize
	}
	if g.canUpdateStream(g.streams[name], c) {
		g.addDisturbed(Step{Action: g.editStream(c)})
	}
}
