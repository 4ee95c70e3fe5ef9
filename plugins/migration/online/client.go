package online

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/semaphore"

	"github.com/trellismq/trellis/plugins/host/jsclient/refusal"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	apiPrefix = "$JS.API."
	// requestTimeout exceeds the four seconds for which a cluster gathers a listing.
	requestTimeout = 6 * time.Second
	// bulkTimeout applies to requests that write or read many messages.
	bulkTimeout = time.Minute
	// responseBudget bounds the expected bytes of the large responses that are outstanding on one connection. Servers
	// drop a client whose backlog exceeds max_pending, which is 64 MiB by default.
	responseBudget = 8 << 20
	// cautionTime is how long large responses are requested one by one after the connection was lost.
	cautionTime = time.Minute
)

var (
	errDenied       = errors.New("the user may not publish or subscribe")
	errDisconnected = errors.New("the connection was lost")
	errNoResponse   = errors.New("no response")
)

// client sends requests to one side. It is safe for concurrent use.
type client struct {
	conn *nats.Conn
	side string // its name in errors, such as "old"

	responses      *semaphore.Weighted       // see responseBudget
	disconnectedAt atomic.Pointer[time.Time] // nil if it has never been
	hasStalled     atomic.Bool               // the server has ended a snapshot or restore that was too slow
	watchers       refusal.Watchers

	roundTrip time.Duration // of the idle connection; only the way back measures it, before it plans
}

// newClient takes over the handlers of a connection, so that a request fails as soon as it cannot be answered.
func newClient(conn *nats.Conn, side string) *client {
	c := &client{conn: conn, side: side, responses: semaphore.NewWeighted(responseBudget)}
	conn.SetDisconnectErrHandler(func(*nats.Conn, error) {
		c.disconnectedAt.Store(new(time.Now()))
		c.watchers.Report(conn, nil, errDisconnected)
	})
	conn.SetErrorHandler(c.watchers.Report)
	return c
}

func (c *client) wasJustDisconnected() bool {
	at := c.disconnectedAt.Load()
	return at != nil && time.Since(*at) < cautionTime
}

// isSlow reports whether snapshots and restores have to ask less of this side. A server also closes a connection that
// does not carry the chunks away in time.
func (c *client) isSlow() bool { return c.hasStalled.Load() || c.wasJustDisconnected() }

// requestFailure returns what an error of the connection means for a request on a subject, or nil.
func requestFailure(subject string, err error) error {
	if errors.Is(err, errDisconnected) {
		return err
	}
	text := err.Error()
	inboxDenied := refusal.OfSubscription(err) && strings.Contains(text, `"`+nats.InboxPrefix) &&
		!strings.Contains(text, takeOverSubject)
	if inboxDenied || refusal.OfPublish(err, subject) {
		return fmt.Errorf("%w: %s", errDenied, strings.TrimPrefix(text, "nats: "))
	}
	return nil
}

// request sends a message and returns the body of the response.
func (c *client) request(ctx context.Context, m *nats.Msg, timeout time.Duration) ([]byte, error) {
	response, err := c.requestMessage(ctx, m, timeout)
	if err != nil {
		return nil, err
	}
	return response.Data, nil
}

func (c *client) requestMessage(ctx context.Context, m *nats.Msg, timeout time.Duration) (*nats.Msg, error) {
	ctx, stop := context.WithTimeoutCause(ctx, timeout, errNoResponse)
	defer stop()
	response, err := c.watchers.Request(ctx, c.conn, m, func(err error) error { return requestFailure(m.Subject, err) })
	switch {
	case err == nil:
		return response, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, nats.ErrReconnectBufExceeded):
		return nil, errDisconnected
	}
	return nil, err
}

// call sends a request to the JetStream API. body is nil, bytes, or a value to encode. into may be nil.
func (c *client) call(ctx context.Context, endpoint string, body any, into api.Answer) error {
	return c.callWithin(ctx, requestTimeout, endpoint, body, into)
}

// callLarge is call for a response that is expected to have some bytes. A lost connection may mean that such an
// estimate was too low.
func (c *client) callLarge(ctx context.Context, bytes uint64, endpoint string, body any, into api.Answer) error {
	weight := int64(min(bytes, responseBudget))
	if c.wasJustDisconnected() {
		weight = max(weight, min(c.conn.MaxPayload(), responseBudget))
	}
	if err := c.responses.Acquire(ctx, weight); err != nil {
		return context.Cause(ctx)
	}
	defer c.responses.Release(weight)
	return c.call(ctx, endpoint, body, into)
}

// callVia is call for the API that is imported under a prefix. An empty prefix is the account's own.
func (c *client) callVia(ctx context.Context, prefix, endpoint string, body any, into api.Answer) error {
	if prefix == "" {
		return c.call(ctx, endpoint, body, into)
	}
	return c.exchange(ctx, requestTimeout, prefixed(prefix, endpoint), body, into)
}

func prefixed(prefix, endpoint string) string {
	return strings.TrimSuffix(prefix, ".") + "." + endpoint
}

func (c *client) callWithin(
	ctx context.Context, timeout time.Duration, endpoint string, body any, into api.Answer,
) error {
	return c.exchange(ctx, timeout, apiPrefix+endpoint, body, into)
}

func (c *client) exchange(
	ctx context.Context, timeout time.Duration, subject string, body any, into api.Answer,
) (err error) {
	data, encoded := body.([]byte)
	if !encoded && body != nil {
		data, err = json.Marshal(body)
		if err != nil {
			return err
		}
	}
	if into == nil {
		into = new(api.Response)
	}
	text, err := c.request(ctx, &nats.Msg{Subject: subject, Data: data}, timeout)
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err == nil && into.Head().Error != nil {
		err = into.Head().Error
	}
	if err != nil {
		return &requestError{c.side, strings.TrimPrefix(subject, apiPrefix), err}
	}
	return nil
}

// requestError says which request has failed.
type requestError struct {
	side, endpoint string
	err            error
}

func (e *requestError) Error() string {
	return fmt.Sprintf("%s side: %s: %s", e.side, e.endpoint, strings.TrimPrefix(e.err.Error(), "nats: "))
}

func (e *requestError) Unwrap() error { return e.err }

// finalError is a failure that another attempt would meet again.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

func finalf(format string, args ...any) error { return finalError{fmt.Errorf(format, args...)} }

// isFinal reports whether an error rules out another attempt. Of several refusals by servers, the first one decides.
func isFinal(err error) bool {
	var refused *api.Error
	if errors.As(err, new(finalError)) || errors.Is(err, errDenied) || errors.Is(err, nats.ErrConnectionClosed) {
		return true
	}
	if !errors.As(err, &refused) {
		return false
	}
	switch refused.Code {
	case api.ErrClusterNoPeers.Code, api.ErrStreamWrongLastSequence.Code, api.ErrStreamSubjectOverlap.Code,
		api.ErrStreamNameExist.Code: // a server is down, or another command or stream was ahead
		return false
	case api.ErrInsufficientResources.Code, api.ErrStorageResourcesExceeded.Code, api.ErrMemoryResourcesExceeded.Code,
		api.ErrStreamInvalidConfig.Code, api.ErrNotEnabled.Code:
		return true
	}
	return refused.Status == 400
}
