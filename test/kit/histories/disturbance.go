package histories

import (
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// addDisturbed appends a step, and sometimes disturbs it.
func (g *generator) addDisturbed(step Step) {
	if g.Outages && g.oneIn(3) && !g.hasAsyncStream() {
		step.Disturbance = &Disturbance{Kind: pick(g, Outage, InDoubt, InDoubt), Stream: g.focus.name}
	} else if g.oneIn(4) || step.Action == nil {
		step.Disturbance = g.disturbance(step)
	}
	if d := step.Disturbance; d != nil && d.Kind == Restore { // the action may need the stream
		step.Disturbance = nil
		g.steps = append(g.steps, step, Step{Disturbance: d})
		return
	}
	g.steps = append(g.steps, step)
}

// addRelease appends a step that lets the waiting messages of the focus go on. It often happens while that stream is
// being restored, so that the readers are there before it.
func (g *generator) addRelease(action any) {
	if g.isSourced(g.focus.name) || g.oneIn(2) {
		g.addDisturbed(Step{Action: action})
		return
	}
	g.steps = append(g.steps, Step{Action: action, Disturbance: &Disturbance{Kind: Restore, Stream: g.focus.name}})
}

// disturbance returns nil if the one that it has drawn may rightly change what clients see.
func (g *generator) disturbance(step Step) *Disturbance {
	d := &Disturbance{Kind: pick(g, Restart, Kill, Move, Restore, Restore), Stream: g.focus.name}
	if g.Clustered {
		d.Kind = pick(g, Restart, Kill, Move, Restore, Restore, StepDown, StepDown, Scale)
	}
	if g.oneIn(3) {
		d.Stream = pick(g, g.streamNames()...)
	}
	c := g.streams[d.Stream]
	switch {
	case d.Kind == Restart && g.losesAtRestart(), d.Kind == Kill && g.losesAtKill():
		return nil
	case (d.Kind == Move || d.Kind == Scale) && c.Storage == api.MemoryStorage:
		// It has no store, and a single replica would not survive the next restart.
		return nil
	case d.Kind != Restore:
		return d
	case g.isSourced(d.Stream):
		// A restored stream is a new one to its sources, which copy it again.
		return nil
	case Refuses(c) && len(c.Subjects) == 0:
		// Deleting a mirror or a source gives up the messages that wait for it.
		return nil
	case step.Traffic != nil:
		// A backup lacks the messages that come after it.
		return nil
	default:
		return d
	}
}

func (g *generator) losesAtRestart() bool {
	inMemory := func(name string) bool { return g.streams[name].Storage == api.MemoryStorage }
	return !g.Clustered && slices.ContainsFunc(g.streamNames(), inMemory)
}

func (g *generator) losesAtKill() bool { return g.losesAtRestart() || g.hasAsyncStream() }

func (g *generator) hasAsyncStream() bool {
	isAsync := func(name string) bool { return g.streams[name].PersistMode == api.AsyncPersistMode }
	return slices.ContainsFunc(g.streamNames(), isAsync)
}

// disturbTraffic publishes during a disturbance.
func (g *generator) disturbTraffic() { g.addDisturbed(Step{Traffic: g.traffic()}) }
