package httpapi

import (
	"context"
	"net/http"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// keptRequests is how many of its latest requests an event stream can at least respond to.
const keptRequests = 8192

// responders finds the connection that has received a request. allow_responses lets only that one respond, and it is
// an event stream's, not the login that the caller's other requests share. It is safe for concurrent use.
type responders struct {
	mu       sync.Mutex
	byCaller map[loginKey]map[*client]*replySubjects
}

// replySubjects has those of a connection's latest requests, in two generations.
type replySubjects struct{ current, previous map[string]bool }

func newResponders() *responders {
	return &responders{byCaller: make(map[loginKey]map[*client]*replySubjects)}
}

// callerOf returns a connection's key without the settings, which the caller's requests need not repeat.
func callerOf(c *client) loginKey {
	key := c.key
	key.inboxPrefix = ""
	key.domain = ""
	return key
}

// note records that a connection has received a message with a reply subject, which may be empty.
func (rs *responders) note(receiver *client, reply string) {
	if reply == "" {
		return
	}
	if permissions := receiver.grant().Permissions; permissions == nil || permissions.Responses == nil {
		return
	}
	caller := callerOf(receiver)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.byCaller[caller] == nil {
		rs.byCaller[caller] = make(map[*client]*replySubjects)
	}
	subjects := rs.byCaller[caller][receiver]
	if subjects == nil {
		subjects = &replySubjects{current: make(map[string]bool)}
		rs.byCaller[caller][receiver] = subjects
		context.AfterFunc(receiver.alive, func() { rs.forget(receiver) })
	}
	if len(subjects.current) == keptRequests {
		subjects.previous = subjects.current
		subjects.current = make(map[string]bool)
	}
	subjects.current[reply] = true
}

func (rs *responders) forget(receiver *client) {
	caller := callerOf(receiver)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.byCaller[caller], receiver)
	if len(rs.byCaller[caller]) == 0 {
		delete(rs.byCaller, caller)
	}
}

func (rs *responders) receiversOf(caller loginKey, reply string) (receivers []*client) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for receiver, subjects := range rs.byCaller[caller] {
		received := subjects.current[reply] || subjects.previous[reply]
		if received && receiver.alive.Err() == nil {
			receivers = append(receivers, receiver)
		}
	}
	return receivers
}

// publish sends a response on a connection that has received its request, and any other message on the login.
func (rs *responders) publish(ctx context.Context, login *client, m *nats.Msg) (err error) {
	receivers := rs.receiversOf(callerOf(login), m.Subject)
	if len(receivers) == 0 {
		return login.publish(ctx, m)
	}
	for _, receiver := range receivers {
		resume := receiver.pipe.feed.Load().unthrottle() // the confirmation may be behind unread events
		err = receiver.publish(ctx, m)
		resume()
		usedUp := hasStatus(err, http.StatusForbidden) && !api.QuotesRejection(err.Error())
		if !usedUp {
			break
		}
	}
	return err
}
