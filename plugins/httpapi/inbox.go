package httpapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

// inbox receives the responses to requests. It subscribes at the first one, so that a user who may only publish causes
// no violation. It is safe for concurrent use.
type inbox struct {
	turn turn // is held by expect, which may wait for the server

	mu           sync.Mutex // guards the fields below
	subscription *subscription
	requests     uint64
	waiting      map[string]chan *nats.Msg // by reply subject
	// expectsStrays is set while responses may arrive for ended requests. The subscription then ends with the last
	// request, so that a consumer delivers nothing more to it.
	expectsStrays bool
}

func newInbox() *inbox { return &inbox{turn: newTurn()} }

// dispatch finds a response's request by its subject. A consumer's message keeps its own subject, so like nats.go it
// gives that to the only request, if there is no other that it could belong to.
func (in *inbox) dispatch(alive context.Context, m *nats.Msg) {
	in.mu.Lock()
	defer in.mu.Unlock()
	isCurrent := in.subscription != nil && in.subscription.alive == alive
	if !isCurrent || alive.Err() != nil {
		return
	}
	reply := m.Subject
	addressed := strings.HasPrefix(reply, strings.TrimSuffix(in.subscription.subject, "*"))
	if addressed && isHeartbeat(m) {
		return
	}
	if !addressed {
		if len(in.waiting) == 1 && !in.expectsStrays {
			reply = slices.Collect(maps.Keys(in.waiting))[0]
		}
		in.expectsStrays = true
	}
	select {
	case in.waiting[reply] <- m:
	default: // nobody waits for it, or it is not the first
	}
}

// expect returns a new request. It replaces a subscription that has ended.
func (in *inbox) expect(ctx context.Context, c *client) (*pendingRequest, error) {
	if err := in.turn.take(ctx); err != nil {
		return nil, err
	}
	defer in.turn.release()
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.subscription == nil || in.subscription.alive.Err() != nil {
		in.mu.Unlock() // other requests may end meanwhile
		s, err := c.subscribe(ctx, c.newInboxPattern(), "", in.dispatch)
		in.mu.Lock()
		if err != nil {
			return nil, err
		}
		in.subscription = s
		in.waiting = make(map[string]chan *nats.Msg)
		in.expectsStrays = false
	}
	in.requests++
	p := &pendingRequest{
		inbox: in, alive: in.subscription.alive, reply: replySubject(in.subscription.subject, in.requests),
		response: make(chan *nats.Msg, 1),
	}
	in.waiting[p.reply] = p.response
	return p, nil
}

// close ends the subscription, if there is one.
func (in *inbox) close() {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.subscription != nil {
		in.subscription.close()
	}
}

// pendingRequest is a request that waits for its response.
type pendingRequest struct {
	inbox    *inbox
	alive    context.Context // of the inbox's subscription
	reply    string
	response chan *nats.Msg
}

// await returns the first response, and ends the request.
func (p *pendingRequest) await(ctx context.Context) (*nats.Msg, error) {
	select {
	case received := <-p.response:
		p.end(true)
		if received.Subject != p.reply { // a consumer's message, whose headers are its publisher's
			return received, nil
		}
		return received, refusalIn(received)
	case <-p.alive.Done():
		return nil, context.Cause(p.alive)
	case <-ctx.Done():
		p.end(false)
		return nil, context.Cause(ctx)
	}
}

// end stops waiting. settled says that the request has been answered or refused.
func (p *pendingRequest) end(settled bool) {
	in := p.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	if p.alive.Err() != nil {
		return
	}
	delete(in.waiting, p.reply)
	in.expectsStrays = in.expectsStrays || !settled
	if in.expectsStrays && len(in.waiting) == 0 {
		in.subscription.close()
	}
}

// newInboxPattern returns a unique subject that ends with a wildcard, and that the user's permissions should allow.
func (c *client) newInboxPattern() string {
	prefix := c.inboxPrefix
	if prefix == "" {
		lists := c.subscribeLists()
		prefix = cmp.Or(permittedInbox(lists.Allow), permittedInbox(lists.Authorize), standardInbox)
	}
	return prefix + "." + nuid.Next() + ".*"
}

func (c *client) subscribeLists() auth.Subjects {
	if permissions := c.grant().Permissions; permissions != nil {
		return permissions.Subscribe
	}
	return auth.Subjects{}
}

// replySubject returns the nth subject that an inbox pattern matches.
func replySubject(pattern string, n uint64) string {
	return strings.TrimSuffix(pattern, "*") + strconv.FormatUint(n, 36)
}

// send publishes the message of a pending request. Unless that fails, the caller must await the response.
func (c *client) send(ctx context.Context, p *pendingRequest, m *nats.Msg) error {
	m.Reply = p.reply
	err := c.publish(ctx, m)
	if err != nil {
		refused := problemOf(err).Status < http.StatusInternalServerError
		p.end(refused)
	}
	return err
}

// request sends a message, and returns its first response.
func (c *client) request(ctx context.Context, m *nats.Msg) (*nats.Msg, error) {
	p, err := c.inbox.expect(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := c.send(ctx, p, m); err != nil {
		return nil, err
	}
	return p.await(ctx)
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
	case code == "403" && api.IsRejection(text):
		return failure(http.StatusForbidden, "%s", text)
	}
	return nil
}

// isHeartbeat reports whether a response only says that a pull request is still waiting.
func isHeartbeat(m *nats.Msg) bool {
	code, text := statusOf(m)
	return code == "100" && text == "Idle Heartbeat" && len(m.Data) == 0 && !isStored(m)
}

// isStored reports whether a response is a message of a stream, whose headers are its publisher's.
func isStored(m *nats.Msg) bool { return storedSequence(m) != "" }

// storedSequence returns the sequence that a direct get has appended to a message, or "". Earlier values of the header
// were stored with the message, as by republish.
func storedSequence(m *nats.Msg) string {
	values := m.Header.Values(nats.JSSequence)
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}
