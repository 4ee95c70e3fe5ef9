package delivery

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/timing"
)

// recentSubjects holds the subjects that were subscribed to within the last replyWindow. It keeps two generations, and
// drops the older one as a whole.
type recentSubjects struct {
	clock  *timing.Clock
	active atomic.Bool // a generation is not empty, and the timer is armed

	mu          sync.Mutex
	generations [2]subject.Tree[int64] // expiry in Unix nanoseconds; the current generation first
	timer       clock.Timer
}

func (r *recentSubjects) add(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.generations[0].Set(name, r.clock.Now().Add(replyWindow).UnixNano())
	if !r.active.Swap(true) {
		r.clock.Arm(&r.timer, replyWindow, r.rotate)
	}
}

func (r *recentSubjects) rotate(time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.generations = [2]subject.Tree[int64]{1: r.generations[0]}
	if r.active.Store(r.generations[1].Len() > 0); r.active.Load() {
		r.clock.Arm(&r.timer, replyWindow, r.rotate)
	}
}

// matches reports whether a recent subscription matches a published subject.
func (r *recentSubjects) matches(name []byte) bool {
	if !r.active.Load() {
		return false
	}
	now := r.clock.Now().UnixNano()
	expired := func(expiry int64) bool { return expiry <= now }
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.generations[0].Match(subject.View(name), expired) || !r.generations[1].Match(subject.View(name), expired)
}
