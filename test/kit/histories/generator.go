package histories

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Options describe a history.
type Options struct {
	Seed      uint64
	Steps     int // at least
	Clustered bool
	Outages   bool // the main store can fail
}

// Generate returns a history that begins without streams. The servers must accept each of its configurations.
func Generate(o Options) []Step {
	g := &generator{Rand: rand.New(rand.NewPCG(o.Seed, 0)), Options: o, streams: make(map[string]*api.StreamConfig)}
	g.createStreams()
	for len(g.steps) < o.Steps {
		g.focus = pick(g, g.origins...)
		for range 1 + g.IntN(8) {
			pick(g, moves...)(g)
		}
	}
	g.finish()
	return g.steps
}

// generator holds the configurations that the steps so far have led to.
type generator struct {
	*rand.Rand
	Options
	steps   []Step
	streams map[string]*api.StreamConfig
	origins []*origin
	focus   *origin // several moves in a row are about one stream, so that they meet
	serial  int     // of the last message or consumer
}

// origin is a stream that clients publish to.
type origin struct {
	name      string
	shape     shape
	consumers []*consumer
}

// shape says which features an origin can have together.
type shape int

const (
	// archive has limits, limits retention, and all kinds of readers.
	archive shape = iota
	// counters is an archive with counters.
	counters
	// bounded has limits, any retention, and only pull consumers.
	bounded
	// flowing has no limits, limits or interest retention, and all kinds of readers.
	flowing
	// jobs is a work queue without limits, with all kinds of consumers.
	jobs
)

func (s shape) hasLimits() bool { return s != flowing && s != jobs }

func (s shape) canBeCopied() bool { return s != bounded && s != jobs }

// moves has each move as often as it is likely. A move that is impossible adds no step.
var moves = slices.Concat(
	times(14, (*generator).publishFew), times(2, (*generator).publishBurst), times(4, (*generator).publishBatch),
	times(5, (*generator).disturbTraffic), times(2, (*generator).directGet), times(2, (*generator).removeMessages),
	times(5, (*generator).editOrigin), times(1, (*generator).replaceOrigin), times(1, (*generator).createMirror),
	times(5, (*generator).editSources), times(5, (*generator).toggleOutage), times(3, (*generator).createConsumer),
	times(12, ofConsumer((*generator).consume)), times(8, ofConsumer((*generator).editConsumer)),
	times(2, ofConsumer((*generator).answerHeld)), times(2, ofConsumer((*generator).resetConsumer)),
	times(1, ofConsumer((*generator).pauseConsumer)), times(1, ofConsumer((*generator).deleteConsumer)),
	times(2, (*generator).editRetention),

	times(4, (*generator).outageOfCopies), times(10, ofConsumer((*generator).outageOfForward)),
	times(6, ofConsumer((*generator).failingJobs)), times(3, (*generator).coldBurst), times(2, (*generator).fullStream),
	times(3, (*generator).backUpInUse), times(3, (*generator).restoreOfCopies),
)

func times(n int, move func(*generator)) []func(*generator) {
	return slices.Repeat([]func(*generator){move}, n)
}

func pick[T any](g *generator, among ...T) T { return among[g.IntN(len(among))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) nextSerial() int {
	g.serial++
	return g.serial
}

func (g *generator) streamNames() []string { return slices.Sorted(maps.Keys(g.streams)) }

// add appends a step that is never disturbed.
func (g *generator) add(action any) { g.steps = append(g.steps, Step{Action: action}) }

// finish lifts every obstacle, so that each message must reach all its readers.
func (g *generator) finish() {
	for _, name := range g.streamNames() {
		if Refuses(g.streams[name]) {
			g.toggleOutageOf(name)
		}
	}
	for _, o := range g.origins {
		g.focus = o
		for _, c := range o.consumers {
			if c.paused {
				g.pauseConsumer(c)
			}
			if c.role() == puller {
				g.add(Drain{c.ConsumerName})
			} else if c.role() == worker && !c.subscribed {
				g.consume(c)
			}
		}
	}
	if g.oneIn(3) {
		g.seal()
	}
}

// setting changes one field of a configuration, or a few that are only valid together.
type setting[C any] func(*generator, *C)

// edits applies about n of the settings to copies of a configuration, and returns each result that is new and valid.
// It keeps their order, which is one in which single edits must lead to the same state as a joint one.
func edits[C any](g *generator, from *C, settings []setting[C], n int, valid func(old, next *C) bool) (configs []*C) {
	for _, change := range settings {
		if g.IntN(len(settings)) >= n {
			continue
		}
		next := clone(from)
		change(g, next)
		if encode(next) != encode(from) && valid(from, next) {
			configs = append(configs, next)
			from = next
		}
	}
	return configs
}

func encode(config any) string {
	text, err := json.Marshal(config)
	if err != nil {
		panic(err)
	}
	return string(text)
}

func clone[C any](config *C) *C {
	copied := new(C)
	if err := json.Unmarshal([]byte(encode(config)), copied); err != nil {
		panic(err)
	}
	return copied
}

// withKey returns metadata in which a key has a value, or is missing if that is empty.
func withKey(metadata map[string]string, key, value string) map[string]string {
	changed := make(map[string]string)
	maps.Copy(changed, metadata)
	changed[key] = value
	if value == "" {
		delete(changed, key)
	}
	return changed
}
