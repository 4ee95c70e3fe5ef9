package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"time"
)

// pullGrace is how long a pull may take to fetch a job that is ready, even if its caller may be gone.
const pullGrace = 250 * time.Millisecond

var errInputClosed = failure(http.StatusGatewayTimeout,
	"no job was ready, and the caller has closed its side of the connection")

// context returns the context of the call's work. In HTTP/1, that of the request ends with the connection's input, even
// if the caller has closed only its sending side and waits for the response.
func (c *call) context() context.Context {
	if c.r.ProtoMajor == 1 {
		return c.requests
	}
	return c.r.Context()
}

// endWithInput returns the context of a pull, which must not wait for a job on behalf of a caller who may be gone.
func (c *call) endWithInput(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	grace := time.AfterFunc(pullGrace, func() {
		select {
		case <-c.r.Context().Done():
			cancel(cmp.Or[error](context.Cause(c.context()), errInputClosed))
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		grace.Stop()
		cancel(nil)
	}
}
