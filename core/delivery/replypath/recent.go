package replypath

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/subject"
)

// Recent holds the subjects that were subscribed to within the last Window. It keeps two generations, and
// drops the older one as a whole.
type Recent struct {
	clock  *timing.Clock
	active atomic.Bool // a generation is not empty, and the timer is armed

	mu          sync.Mutex // guards the fields below
	generations any        // see generationsOf
	timer       clock.Timer
}

// Init prepares an empty set, which is then safe for concurrent use.
func (r *Recent) Init(c *timing.Clock) { r.clock = c }

// Add records a new subscription.
func (r *Recent) Add(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	generationsOf(r)[0].Set(name, r.clock.Now().Add(Window).UnixNano())
	wasActive := r.active.Swap(true)
	if !wasActive {
		r.clock.Arm(&r.timer, Window, r.rotate)
	}
}

func (r *Recent) rotate(time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*generationsOf(r) = generations{1: generationsOf(r)[0]}
	r.active.Store(generationsOf(r)[1].Len() > 0)
	if r.active.Load() {
		r.clock.Arm(&r.timer, Window, r.rotate)
	}
}

// Matches reports whether a recent subscription matches a published subject.
func (r *Recent) Matches(name []byte) bool {
	if !r.active.Load() {
		return false
	}
	now := r.clock.Now().UnixNano()
	expired := func(expiry int64) bool { return expiry <= now }
	r.mu.Lock()
	defer r.mu.Unlock()
	both := generationsOf(r)
	return !both[0].Match(subject.View(name), expired) || !both[1].Match(subject.View(name), expired)
}

// generations has the expiry of each subject in Unix nanoseconds. The current generation comes first.
type generations [2]subject.Tree[int64]

// generationsOf makes the trees on first use, under r.mu. Every importer would compile the methods of a generic field
// again.
func generationsOf(r *Recent) *generations {
	if r.generations == nil {
		r.generations = new(generations)
	}
	return r.generations.(*generations)
}
