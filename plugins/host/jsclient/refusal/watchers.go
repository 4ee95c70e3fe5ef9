package refusal

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
)

// Watchers are the operations in progress on one connection. The zero value is ready, and safe for concurrent use.
type Watchers struct {
	mu     sync.Mutex
	active map[*watcher]struct{} // guarded by mu
}

type watcher struct {
	cause  func(reported error) error
	cancel context.CancelCauseFunc
}

// Watch returns a context for an operation. cause gets each error that is reported meanwhile, and returns the cause
// with which the context ends, or nil if the error concerns another operation. The caller must call stop.
func (ws *Watchers) Watch(ctx context.Context, cause func(reported error) error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &watcher{cause, cancel}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.active == nil {
		ws.active = make(map[*watcher]struct{})
	}
	ws.active[w] = struct{}{}
	return ctx, func() {
		cancel(nil)
		ws.mu.Lock()
		defer ws.mu.Unlock()
		delete(ws.active, w)
	}
}

// Report passes an error to the operations in progress. It is the connection's [nats.ErrHandler].
func (ws *Watchers) Report(_ *nats.Conn, _ *nats.Subscription, err error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for w := range ws.active {
		if cause := w.cause(err); cause != nil {
			w.cancel(cause)
		}
	}
}

// Request sends a request under [Watchers.Watch]. If a reported error ends it, the error is what cause returned.
func (ws *Watchers) Request(
	ctx context.Context, conn *nats.Conn, m *nats.Msg, cause func(reported error) error,
) (*nats.Msg, error) {
	watched, stop := ws.Watch(ctx, cause)
	defer stop()
	response, err := conn.RequestMsgWithContext(watched, m)
	if err != nil && watched.Err() != nil && ctx.Err() == nil {
		return nil, context.Cause(watched)
	}
	return response, err
}

// OfPublish reports whether err is the refusal of a publish to a subject.
func OfPublish(err error, subject string) bool {
	return isViolation(err, "Publish to "+strconv.Quote(subject))
}

// OfSubscription reports whether err is the refusal of any subscription.
func OfSubscription(err error) bool { return isViolation(err, "Subscription to") }

func isViolation(err error, phrase string) bool {
	return errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), phrase)
}
