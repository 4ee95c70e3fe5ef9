package httpapi

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
)

// inbox receives the responses to a client's requests. It subscribes at the first one, so that a user who may only
// publish causes no violation.
type inbox struct {
	mu           sync.Mutex
	subscription *subscription // guarded by mu

	requests atomic.Uint64
	waiting  sync.Map // chan *nats.Msg, by reply subject
}

func (in *inbox) dispatch(_ context.Context, m *nats.Msg) {
	if response, awaited := in.waiting.LoadAndDelete(m.Subject); awaited {
		response.(chan *nats.Msg) <- m
	}
}

// newInboxPattern returns a unique subject that ends with a wildcard, and that the user's permissions should allow.
func (c *client) newInboxPattern() string {
	prefix := c.inboxPrefix
	if prefix == "" {
		prefix = permittedInbox(c.allowedSubscriptions())
	}
	return prefix + "." + nuid.Next() + ".*"
}

func (c *client) allowedSubscriptions() []string {
	conn, open := c.host.Broker().Client(c.id)
	if !open {
		return nil
	}
	if grant, _ := conn.Grant(); grant.Permissions != nil {
		return grant.Permissions.Subscribe.Allow
	}
	return nil
}

// replySubject returns the nth subject that an inbox pattern matches.
func replySubject(pattern string, n uint64) string {
	return strings.TrimSuffix(pattern, "*") + strconv.FormatUint(n, 36)
}

// openInbox returns the subscription for responses. It replaces one that has been revoked.
func (c *client) openInbox(ctx context.Context) (*subscription, error) {
	in := &c.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.subscription != nil && in.subscription.alive.Err() == nil {
		return in.subscription, nil
	}
	var err error
	in.subscription, err = c.subscribe(ctx, c.newInboxPattern(), "", in.dispatch)
	return in.subscription, err
}

// request sends a message, and returns its first response.
func (c *client) request(ctx context.Context, m *nats.Msg) (*nats.Msg, error) {
	responses, err := c.openInbox(ctx)
	if err != nil {
		return nil, err
	}
	m.Reply = replySubject(responses.subject, c.inbox.requests.Add(1))
	response := make(chan *nats.Msg, 1)
	c.inbox.waiting.Store(m.Reply, response)
	defer c.inbox.waiting.Delete(m.Reply)
	if err := c.publish(ctx, m); err != nil {
		return nil, err
	}
	select {
	case received := <-response:
		return received, refusalIn(received)
	case <-responses.alive.Done():
		return nil, context.Cause(responses.alive)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// statusOf returns the status line of a message, which nats.go turns into two headers.
func statusOf(m *nats.Msg) (code, text string) {
	return m.Header.Get("Status"), m.Header.Get("Description")
}

// refusalIn returns an error if a response is the server's answer in place of a responder's.
func refusalIn(m *nats.Msg) error {
	switch code, text := statusOf(m); {
	case isStored(m):
	case code == "503" && len(m.Data) == 0:
		return errNoResponders
	case code == "403" && isRejection(text):
		return failure(http.StatusForbidden, "%s", text)
	}
	return nil
}

// isStored reports whether a response is a message of a stream, whose headers are its publisher's.
func isStored(m *nats.Msg) bool { return m.Header.Get(nats.JSSequence) != "" }

// isRejection reports whether the text of an error is that of a transform.
func isRejection(text string) bool { return strings.HasPrefix(text, "rejected by ") }
