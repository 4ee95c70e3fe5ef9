package delivery

import (
	"time"

	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// Sender is the connection behind a [Publisher], or else the server. Every source has one, which its owner calls.
type Sender interface {
	// Name returns the name that the client gave, and RTT its last round-trip time.
	Name() string
	RTT() time.Duration
	// Describe adds the details that a service import may share.
	Describe(*requestinfo.Info)
	// Identity describes the connection to transforms. Any goroutine may call it.
	Identity() *transform.Identity
	// MaxPayload returns the connection's limit in bytes, negative for none.
	MaxPayload() int64
	// IsClosed reports whether the connection is closed, and Done returns a channel that is closed with it.
	IsClosed() bool
	Done() <-chan struct{}
	// Errorf logs an error of the connection.
	Errorf(format string, args ...any)
	// UseResponse reports whether subject is the reply subject of a received request, and uses up one response.
	UseResponse(subject []byte) bool

	// Received is called for each message before its checks, if the inspect mode is on. subject is as published.
	Received(m *Message, subject []byte)
	// Accepted is called for each message that passed permissions and transforms, if the ack mode is on.
	Accepted()
	// DeniedSubject and DeniedReply report a permissions violation, and return its description.
	DeniedSubject(subject []byte) string
	DeniedReply(reply []byte) string
	// Rejected reports that a transform rejected a message.
	Rejected(subject, reply []byte, r rejection.Rejection)
	// NoResponders reports that a request had no receiver.
	NoResponders(subject, reply []byte)
}

// serverSender is the [Sender] of each source that has no connection. It lasts as long as the server, has no limits,
// and logs what a client would be told.
type serverSender Dispatcher

func (*serverSender) Name() string                  { return "" }
func (*serverSender) RTT() time.Duration            { return 0 }
func (*serverSender) Describe(*requestinfo.Info)    {}
func (*serverSender) Identity() *transform.Identity { return nil }
func (*serverSender) MaxPayload() int64             { return -1 }
func (s *serverSender) IsClosed() bool              { return s.ctx.Err() != nil }
func (s *serverSender) Done() <-chan struct{}       { return s.ctx.Done() }
func (*serverSender) UseResponse([]byte) bool       { return false }
func (*serverSender) Received(*Message, []byte)     {}
func (*serverSender) Accepted()                     {}
func (*serverSender) NoResponders(_, _ []byte)      {}

func (s *serverSender) Errorf(format string, args ...any) { s.config.Log.Errorf(format, args...) }

func (s *serverSender) DeniedSubject(name []byte) string {
	s.Errorf("Publish Violation - Subject %q", name)
	return ""
}

func (s *serverSender) DeniedReply(reply []byte) string { return s.DeniedSubject(reply) }

func (s *serverSender) Rejected(name, _ []byte, r rejection.Rejection) {
	s.transforms.LogRejection(name, r.By, r.Reason)
}
