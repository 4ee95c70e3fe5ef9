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

func publishTo(subject string) string      { return "for Publish to " + strconv.Quote(subject) }
func subscriptionTo(subject string) string { return "for Subscription to " + strconv.Quote(subject) }

// watch returns a context that also ends, with a [Refusal] as its cause, when the server sends an error that contains
// one of the phrases. The caller must call stop.
func (c *Conn) watch(ctx context.Context, phrases ...string) (_ context.Context, stop func()) {
	return c.watchers.Watch(ctx, func(err error) error {
		if !errors.Is(err, nats.ErrPermissionViolation) && !errors.Is(err, nats.ErrMaxSubscriptionsExceeded) {
			return nil
		}
		text := strings.TrimPrefix(err.Error(), nats.ErrPermissionViolation.Error()+": ")
		if !slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(text, phrase) }) {
			return nil
		}
		return &Refusal{strings.TrimPrefix(text, "nats: ")}
	})
}
