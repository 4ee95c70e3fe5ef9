package histories

import (
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// An episode is a series of moves that single draws would seldom put together. It builds up a state in which messages
// wait, and then changes or disturbs that state.

// outageOfCopies has messages wait for a mirror or source, while their upstream or the source changes.
func (g *generator) outageOfCopies() {
	name := pick(g, Sourced, Sourced, mirrorOf(g.focus.name))
	if g.streams[name] == nil || Refuses(g.streams[name]) || !g.focus.shape.canBeCopied() {
		return
	}
	g.editRetention()
	g.toggleOutageOf(name)
	g.publishFew()
	pick(g, (*generator).editSources, (*generator).editSources, (*generator).editRetention)(g)
	g.disturbTraffic()
	g.toggleOutageOf(name)
}

// restoreOfCopies restores the stream with the sources when its messages no longer tell what those have copied.
func (g *generator) restoreOfCopies() {
	if !g.isSourced(g.focus.name) || Refuses(g.streams[Sourced]) {
		return
	}
	g.publishFew()
	g.editSources()
	g.steps = append(g.steps, Step{Disturbance: &Disturbance{Kind: Restore, Stream: Sourced}})
}

// outageOfForward has messages wait for the target of a forward, while its consumer changes.
func (g *generator) outageOfForward(c *consumer) {
	if c.role() != forwarder || Refuses(g.streams[Forwarded]) {
		return
	}
	g.toggleOutageOf(Forwarded)
	pick(g, (*generator).publishFew, (*generator).publishBurst)(g)
	route := []setting[consumerConfig]{(*generator).chooseFilters, (*generator).chooseDestination}
	if g.oneIn(2) {
		slices.Reverse(route)
	}
	g.changeConsumer(c, route, len(route))
	g.toggleOutageOf(Forwarded)
}

// failingJobs has a client give up on messages, often while the dead-letter stream is down.
func (g *generator) failingJobs(c *consumer) {
	if c.role() != puller {
		return
	}
	limits := []setting[consumerConfig]{(*generator).chooseDeadLetters, (*generator).chooseMaxDeliver}
	g.changeConsumer(c, limits, len(limits))
	if g.oneIn(2) {
		g.toggleOutageOf(Dead)
	}
	jobs := Publish{Stream: c.Stream, Mode: OneByOne}
	for range 4 {
		m := g.message(g.subject())
		if m.Size > 0 && g.oneIn(2) {
			m.Size = Large
		}
		jobs.Messages = append(jobs.Messages, m)
	}
	g.add(jobs)
	g.add(Fetch{c.ConsumerName, 4, 300, pick(g, []string{Nak}, []string{Term, Nak})})
	g.changeConsumer(c, limits, len(limits))
	if g.oneIn(3) {
		g.resetConsumer(c)
	}
	if name := pick(g, c.Stream, Dead); !g.isSourced(name) {
		g.steps = append(g.steps, Step{Disturbance: &Disturbance{Kind: Restore, Stream: name}})
	}
}

// coldBurst sends a burst to subjects that the server knows only from its store.
func (g *generator) coldBurst() {
	if g.focus.shape == counters || g.oneIn(4) {
		g.add(g.burst(Pipelined, 1000))
		g.addDisturbed(Step{})
		g.add(g.burst(OneByOne, 1000))
	}
}

// fullStream sends batches to a small stream that refuses messages when it is full.
func (g *generator) fullStream() {
	old := g.streams[g.focus.name]
	c := clone(old)
	c.Discard = api.DiscardNew
	c.MaxBytes = 3000
	c.MaxPerSubject = 3
	if !g.focus.shape.hasLimits() || !g.canUpdateStream(old, c) {
		return
	}
	g.add(g.editStream(c))
	for range 4 {
		g.publishBatch()
	}
}

// backUpInUse overwrites the subjects of a bucket while it is backed up.
func (g *generator) backUpInUse() {
	c := g.streams[g.focus.name]
	if c.MaxPerSubject == 0 || c.MaxMsgs != 0 || c.MaxBytes != 0 || c.Retention != api.LimitsRetention {
		return
	}
	g.add(g.burst(Pipelined, 1000))
	overwrites := g.burst(Pipelined, 1000)
	slices.Reverse(overwrites.Messages) // these are read last
	g.steps = append(g.steps, Step{Action: overwrites, Disturbance: &Disturbance{Kind: Backup, Stream: c.Name}})
}
