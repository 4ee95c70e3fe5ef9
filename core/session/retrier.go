package session

import (
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// Retrier publishes the messages of a connection that have had to wait for a publish transform. It belongs to a
// goroutine other than the connection's, which can thus go on reading.
type Retrier struct {
	conn      *Conn
	publisher delivery.Publisher
}

// NewRetrier returns a retrier, which the caller must close. Any goroutine may call it.
func (c *Conn) NewRetrier() *Retrier {
	r := &Retrier{conn: c}
	config := delivery.SourceConfig{Kind: delivery.KindClient, Own: &c.target, Type: c.connType}
	r.publisher.InitRetrier(c.manager.config.Dispatcher, config, retrySender{(*sender)(c), c})
	return r
}

// Publisher returns the publisher that calls the observers.
func (r *Retrier) Publisher() *delivery.Publisher { return &r.publisher }

// Publish is [Conn.PublishObserved] for a subject that mappings have produced, and permissions have allowed. It begins
// a batch, which the caller ends with the publisher's End.
func (r *Retrier) Publish(name, reply, header, body []byte, o delivery.Observer) netio.Status {
	c, source := r.conn, r.publisher.Source()
	a := c.manager.config.Dispatcher.ActiveAccount(c.Account().Name())
	if a == nil || c.IsClosed() {
		return netio.Closed
	}
	source.Bind(a, c.Permissions())
	source.Begin()
	m := delivery.BuildMessage(nil, "", name, reply, header, body)
	return r.publisher.PublishObserved(&m, o)
}

// Close releases the retrier's caches.
func (r *Retrier) Close() { r.publisher.Close() }

// retrySender is a connection's sender without the methods that belong to the connection's goroutine. It is no
// [delivery.Decider].
type retrySender struct {
	delivery.Sender
	conn *Conn
}

func (retrySender) UseResponse([]byte) bool                     { return false }
func (retrySender) Received(*delivery.Message, []byte)          {}
func (retrySender) Accepted()                                   {}
func (retrySender) Rejected(_, _ []byte, _ rejection.Rejection) {}
func (retrySender) NoResponders(_, _ []byte)                    {}

func (s retrySender) DeniedSubject(subject []byte) string {
	s.conn.DenyPublish(subject)
	return ""
}

func (s retrySender) DeniedReply(reply []byte) string { return s.DeniedSubject(reply) }
