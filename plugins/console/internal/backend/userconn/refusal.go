package userconn

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
)

// Refusal is an operation that permissions, a limit or a transform did not allow.
type Refusal struct{ Text string }

func (r *Refusal) Error() string { return r.Text }

// watcher cancels a context when the server sends an error that contains one of its phrases.
type watcher struct {
	phrases []string
	cancel  context.CancelCauseFunc
}

func publishTo(subject string) string      { return "for Publish to " + strconv.Quote(subject) }
func subscriptionTo(subject string) string { return "for Subscription to " + strconv.Quote(subject) }

// watch returns a context that also ends with a matching [Refusal] as its cause. The caller must call stop.
func (c *Conn) watch(ctx context.Context, phrases ...string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &watcher{phrases, cancel}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watchers[w] = struct{}{}
	return ctx, func() {
		cancel(nil)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.watchers, w)
	}
}

func (c *Conn) dispatchRefusal(err error) {
	if !errors.Is(err, nats.ErrPermissionViolation) && !errors.Is(err, nats.ErrMaxSubscriptionsExceeded) {
		return
	}
	text := strings.TrimPrefix(err.Error(), nats.ErrPermissionViolation.Error()+": ")
	c.mu.Lock()
	defer c.mu.Unlock()
	for w := range c.watchers {
		if slices.ContainsFunc(w.phrases, func(phrase string) bool { return strings.Contains(text, phrase) }) {
			w.cancel(&Refusal{strings.TrimPrefix(text, "nats: ")})
		}
	}
}
