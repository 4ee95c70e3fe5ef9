package env

import (
	"log/slog"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
)

// Server holds the facilities that all streams of a server share.
type Server struct {
	Broker  *broker.Broker
	Service *broker.Service // receives API requests, and sends their responses and all advisories
	Clock   clock.Clock
	Time    *timebase.Clock // of Clock
	Wheel   *clock.Wheel
	Log     *slog.Logger
	Domain  string // empty if the server is in no JetStream domain
	// Transforms is nil if the server has none.
	Transforms Transforms
}

// Transforms is what consumers need from the server's transforms; see package transforms.
type Transforms interface {
	ConsumerStage(account, name string) (stage passage.Stage, release func(), err error)
	VariesByClient(account string) bool
}

// Now returns the steady time in Unix ns, which is for durations.
func (s *Server) Now() int64 { return s.Time.Steady() }

// ToWall converts a result of Now to wall time, and keeps 0.
func (s *Server) ToWall(steady int64) int64 {
	if steady == 0 {
		return 0
	}
	return steady + int64(s.Time.Jumped())
}

// FromWall undoes ToWall. It also keeps nanotime.Never.
func (s *Server) FromWall(wall int64) int64 {
	if wall == 0 || wall == nanotime.Never {
		return wall
	}
	return nanotime.Add(wall, -s.Time.Jumped())
}

// Drops returns the counts of the messages that the server has lost.
func (s *Server) Drops() *drops.Log { return contract.Of(s.Broker).Drops() }

// Memory returns the server's memory budget.
func (s *Server) Memory() *budget.Server { return contract.Of(s.Broker).Budgets().Server() }

// DelegateOf returns the delegate that reads and publishes for the users of an account.
func (s *Server) DelegateOf(account string) runner.Delegate {
	return contract.Of(s.Broker).Transforms().Delegate(account)
}

// Stream is a Server as seen from one stream.
type Stream struct {
	*Server
	Account string
	Name    string
	Log     *slog.Logger // adds the account and the stream to each record
	// ReadHeader returns the header block with which a stored message leaves the stream.
	ReadHeader func(subject, block []byte) []byte
}

// ForStream returns the environment of a stream.
func (s *Server) ForStream(account, name string) *Stream {
	return &Stream{
		Server: s, Account: account, Name: name, Log: s.Log.With("account", account, "stream", name),
		ReadHeader: func(_, block []byte) []byte { return block },
	}
}

// Budget returns the budget of the stream's account.
func (s *Stream) Budget() *budget.Account {
	return contract.Of(s.Broker).Budgets().Of(s.Account)
}

// Delegate returns the delegate of the stream's account. Every copy of a stored message must pass it.
func (s *Stream) Delegate() runner.Delegate { return s.DelegateOf(s.Account) }

// AcquireGeneration returns the current transforms, for copies that pass several hooks. The caller must release them.
func (s *Server) AcquireGeneration() contract.Generation {
	return contract.Of(s.Broker).Transforms().Acquire()
}

// Send publishes messages in the stream's account through one of the stream's services. Sending fails only when the
// service or the account is gone, which is logged and otherwise ignored.
func (s *Stream) Send(service *broker.Service, messages []broker.Outgoing) {
	s.SendIn(nil, service, messages)
}

// SendIn is Send for a caller that runs in a turn, which may be nil.
func (s *Stream) SendIn(t *runqueue.Turn, service *broker.Service, messages []broker.Outgoing) {
	if err := contract.ServiceOf(service).SendIn(t, s.Account, messages); err != nil {
		s.Log.Debug("Failed to send messages", "error", err)
	}
}
