package system

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/account"
)

const (
	// subscribersSubject is the subject on which clients ask for the number of subscriptions to a subject.
	subscribersSubject = "$SYS.DEBUG.SUBSCRIBERS"
	// remoteSubscribersSubject is the subject on which their server asks the other servers.
	remoteSubscribersSubject = "$SYS.REQ.ACCOUNT.NSUBS"

	subscriberCountTimeout = 500 * time.Millisecond
	maxSubscriberCounts    = 64 // in progress at a time
)

// subscriberQuery is the body of a request on remoteSubscribersSubject.
type subscriberQuery struct {
	Account string `json:"acc"`
	Subject string `json:"subject"`
	Queue   []byte `json:"queue,omitempty"`
}

// answerSubscribers responds with the number of subscriptions to a subject in the requester's account, on all servers.
// If the request names a queue group, only its members count.
func (s *System) answerSubscribers(r *request) {
	subject, queue, _ := strings.Cut(strings.TrimSpace(string(r.body)), " ")
	if r.reply == "" {
		return
	}
	respond := func(n int) { s.publish(s.account, r.reply, plain, strconv.AppendInt(nil, int64(n), 10)) }
	if subject == "" {
		respond(0)
		return
	}
	q := subscriberQuery{s.account, subject, []byte(queue)}
	if from, err := requesterOf(r); err == nil {
		q.Account = from.Account
	}
	local := s.Broker.Subscribers(q.Account, subject, queue)
	c := s.cluster
	if c == nil {
		respond(local)
		return
	}
	select {
	case c.counting <- struct{}{}:
	case <-s.ctx.Done():
		return
	}
	s.background(func() {
		respond(local + c.countRemoteSubscribers(q))
		<-c.counting
	})
}

func (c *cluster) countRemoteSubscribers(q subscriberQuery) (total int) {
	expected := c.table.hosting(q.Account)
	if q.Account == account.Default { // whose connections are not reported
		expected = len(c.table.list())
	}
	if expected == 0 {
		return 0
	}
	body, _ := json.Marshal(q) // strings always encode
	for _, reply := range c.request(remoteSubscribersSubject, body, expected, subscriberCountTimeout) {
		if n, err := strconv.Atoi(string(reply)); err == nil {
			total += n
		}
	}
	return total
}

// answerRemoteSubscribers responds only if the account has connections here: the requester counts on that to know when
// it has all responses.
func (c *cluster) answerRemoteSubscribers(reply string, body []byte) {
	var q subscriberQuery
	if reply == "" || json.Unmarshal(body, &q) != nil || q.Subject == "" || c.system.withdrawn() {
		return
	}
	b := c.system.Broker
	if state, _ := b.InspectAccount(q.Account); state.Connections > 0 {
		n := b.Subscribers(q.Account, q.Subject, string(q.Queue))
		c.system.publish(c.system.account, reply, plain, strconv.AppendInt(nil, int64(n), 10))
	}
}
