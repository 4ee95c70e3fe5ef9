package session

import (
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Publish validates, copies and publishes a message. reply and header may be nil. An invalid message is reported to
// the client; a missing login or an oversized message closes the connection.
func (c *Conn) Publish(name, reply, header, body []byte) netio.Status {
	if !c.login.require() {
		return netio.Closed
	}
	if !c.CheckPayload(len(header) + len(body)) {
		return c.afterQueued(func() { c.Fail(ErrMaxPayload, PayloadTooLarge) })
	}
	m := delivery.BuildMessage(c.arena.Alloc(delivery.MessageSize(name, reply, header, body)), "", name, reply, header, body)
	switch err := m.Check(); {
	case err == delivery.ErrInvalidHeader:
		return c.afterQueued(func() { c.Report(ErrInvalidHeader) })
	case err != nil || !subject.ValidPublish(name):
		return c.afterQueued(func() { c.Report(ErrInvalidPublish) })
	}
	return c.PublishParsed(&m)
}

// CheckPayload reports whether the connection may publish so many bytes of header and body, and logs it if not. Any
// goroutine may call it.
func (c *Conn) CheckPayload(size int) bool {
	if limit := c.MaxPayload(); limit >= 0 && int64(size) > limit {
		c.Errorf("maximum payload exceeded: %d vs %d", size, limit)
		return false
	}
	return true
}

// afterQueued calls report once the messages that wait for transforms are complete, to keep errors in order.
func (c *Conn) afterQueued(report func()) netio.Status {
	if c.Drain() == netio.More || c.publisher.Await() == netio.More {
		report()
	}
	if c.IsClosed() {
		return netio.Closed
	}
	return netio.More
}

// PublishParsed publishes a message in place; see [delivery.Publisher.Publish]. The codec must have enforced the login,
// the payload limit and the syntax of subjects.
func (c *Conn) PublishParsed(m *delivery.Message) netio.Status {
	c.active = true
	if m.HeaderSize > 0 && mqttcopy.Announced(m.Header()) { // only PublishObserved stores a copy
		m = m.WithoutStoredCopy()
	}
	return c.publisher.Publish(m)
}

// Alloc returns an empty slice with a capacity of n bytes, which is valid until the batch ends.
func (c *Conn) Alloc(n int) []byte { return c.arena.Alloc(n) }

// Drain completes the messages that wait for transforms. Call it before each operation other than a publish. If it
// returns Parked, leave the operation unconsumed.
func (c *Conn) Drain() netio.Status { return c.publisher.Drain() }

// ConfirmPublishes passes the messages so far to their receivers, and reports whether the client may be told so.
func (c *Conn) ConfirmPublishes() bool {
	c.Flush()
	return !c.manager.stopping.Load()
}

// Publisher returns the connection as a publisher of messages.
func (c *Conn) Publisher() *delivery.Publisher { return &c.publisher }

// sender is a connection in the role of [delivery.Sender].
type sender Conn

func (s *sender) conn() *Conn { return (*Conn)(s) }

func (s *sender) Name() string                      { return s.conn().describe().name }
func (s *sender) RTT() time.Duration                { return s.conn().RTT() }
func (s *sender) MaxPayload() int64                 { return s.conn().MaxPayload() }
func (s *sender) IsClosed() bool                    { return s.conn().IsClosed() }
func (s *sender) Errorf(format string, args ...any) { s.conn().Errorf(format, args...) }

func (s *sender) Received(m *delivery.Message, subject []byte) { s.codec.Received(m, subject) }
func (s *sender) Accepted()                                    { s.codec.Accepted() }
func (s *sender) NoResponders(subject, reply []byte)           { s.codec.NoResponders(subject, reply) }

func (s *sender) Done() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.done == nil {
		s.mu.done = make(chan struct{})
		if s.mu.closed {
			close(s.mu.done)
		}
	}
	return s.mu.done
}

func (s *sender) UseResponse(subject []byte) bool {
	replies := s.login.current().replies
	return replies != nil && replies.Use(subject, s.manager.clock.Now())
}

func (s *sender) DeniedSubject(subject []byte) string {
	if d := s.login.current().decisions; d != nil && d.refusing == decision.Unavailable {
		d.refusing = decision.Denied
		err := violation(CodeAuthUnavailable, "Publish to %q: %v", subject, ErrUndecided)
		s.conn().Report(err)
		return err.Text
	}
	s.conn().DenyPublish(subject)
	err := violation(CodePublishDenied, "Publish to %q", subject)
	s.conn().Report(err)
	return err.Text
}

func (s *sender) DeniedReply(reply []byte) string {
	s.Errorf("Publish Violation - Reply %q", reply)
	s.conn().countDenial(publishKey(reply))
	err := violation(CodePublishDenied, "Publish with Reply of %q", reply)
	s.conn().Report(err)
	return err.Text
}

func (s *sender) Rejected(subject, reply []byte, r rejection.Rejection) {
	r.Reason = printable.Line(r.Reason)
	s.conn().Debugf("Publish on %q rejected by transform %s: %s", subject, r.By, r.Reason)
	detail := r.Error()
	quotable := strings.ReplaceAll(detail, "'", "`") // single quotes enclose the text of a protocol error
	err := violation(CodeRejected, "Publish to %q: %s", subject, quotable)
	err.Detail = detail
	handled := s.codec.Rejected(subject, reply, r)
	if !handled {
		s.conn().Report(err)
	}
}

func (s *sender) Describe(info *requestinfo.Info) {
	var st Stats
	s.conn().Inspect(&st)
	info.Start, info.ID, info.User = new(st.Start.UTC()), s.target.ID(), st.User
	info.Name, info.Lang, info.Version = st.Name, st.Lang, st.Version
	info.Issuer, info.UserName, info.Tags = st.Issuer, st.UserName, st.Tags
	if !st.Bearer { // another account could log in with it
		info.JWT = st.JWT
	}
	info.Kind, info.ClientType = "Client", "nats"
	switch s.connType {
	case auth.MQTT, auth.MQTTWS:
		info.ClientType = "mqtt"
	case auth.Module:
		info.ClientType = "module"
	}
	if remote := s.conn().Remote(); remote.IsValid() {
		info.Host = remote.Addr().String()
	}
}

// PublishObserved copies a valid message and publishes it; see [delivery.Publisher.PublishObserved]. One above the
// payload limit is refused.
func (c *Conn) PublishObserved(name, reply, header, body []byte, o delivery.Observer) netio.Status {
	if !c.CheckPayload(len(header) + len(body)) {
		o.Refused()
		return netio.More
	}
	c.active = true
	mem := c.arena.Alloc(delivery.MessageSize(name, reply, header, body))
	m := delivery.BuildMessage(mem, "", name, reply, header, body)
	return c.publisher.PublishObserved(&m, o)
}

// PublishTransformed copies the parts, and passes them to [delivery.Publisher.PublishTransformed].
func (c *Conn) PublishTransformed(
	mapped []byte, parts []transform.Message, isResponse bool, o delivery.Observer,
) netio.Status {
	messages := make([]delivery.Message, len(parts))
	for i, m := range parts {
		if !c.CheckPayload(len(m.Header) + len(m.Payload)) {
			o.Refused()
			return netio.More
		}
		mem := c.arena.Alloc(delivery.MessageSize(m.Subject, m.Reply, m.Header, m.Payload))
		messages[i] = delivery.BuildMessage(mem, "", m.Subject, m.Reply, m.Header, m.Payload)
	}
	c.active = true
	return c.publisher.PublishTransformed(mapped, messages, isResponse, o)
}
