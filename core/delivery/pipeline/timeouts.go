package pipeline

import (
	"context"
	"sync"
)

// Timeouts counts, for one source of messages, how many calls of each transform have timed out in a row. That lets a
// transform tell a message that hangs from a plugin that does. The zero value is ready for use.
type Timeouts struct {
	mu     sync.Mutex     // an abandoned call may still count
	byName map[string]int // without zeros
}

type timeoutsKey struct{}

// Attach returns the context for a blocking call with the source's messages.
func (t *Timeouts) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, timeoutsKey{}, t)
}

// TimeoutsOf returns the counts that a context has, or else new ones.
func TimeoutsOf(ctx context.Context) *Timeouts {
	if t, ok := ctx.Value(timeoutsKey{}).(*Timeouts); ok {
		return t
	}
	return new(Timeouts)
}

// Add counts a timeout of a transform, and returns how many it has had in a row.
func (t *Timeouts) Add(name string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil {
		t.byName = make(map[string]int)
	}
	t.byName[name]++
	return t.byName[name]
}

func (t *Timeouts) has(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byName[name] > 0
}

// Reset records that a transform has answered in time.
func (t *Timeouts) Reset(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byName, name)
}
