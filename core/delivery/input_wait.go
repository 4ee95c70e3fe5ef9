package delivery

import (
	"fmt"
	"math"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/netio"
)

// While a source waits for a transform, an authorizer or a receiver, its socket is not read. Its peer is then not
// silent, and may have left in good order behind the unread input. Every such wait is recorded here.

// InputGap is the time after a wait for which a connection is taken to have more input. It covers the next read.
const InputGap = 250 * time.Millisecond

// stillWaiting is the value of HeldUntil from the start of a wait to the end of its batch.
const stillWaiting = math.MaxInt64

// BeginWait must precede a wait of the source's goroutine. It also leaves a goroutine that serves other connections.
func (s *Source) BeginWait() {
	s.link.Detach()
	s.noteWait()
}

// beginCompute must precede a transform that runs on the source's goroutine, for a number of messages. It counts as a
// wait, because any transform can be slow.
func (s *Source) beginCompute(messages int) {
	s.noteWait()
	if s.tenantContext == nil { // a tenant has left the poller, and waits for the turns of its budget instead
		s.link.Work(messages)
	}
}

// BeginCall implements [pipeline.Scheduler]. The messages were counted when they were added to their run.
func (eg *egress) BeginCall() time.Time {
	eg.source.beginCompute(0)
	return eg.source.link.WorkDeadline()
}

func (s *Source) noteWait() {
	if s.link.HeldUntil.Load() != stillWaiting {
		s.link.HeldUntil.Store(stillWaiting)
	}
}

func (s *Source) endWait() {
	if s.link.HeldUntil.Load() == stillWaiting {
		s.link.HeldUntil.Store(s.dispatcher.config.Clock.Now().UnixNano())
	}
}

// HeldUntil returns the last time at which a wait kept the source's socket from being read, in Unix nanoseconds. While
// one does, the time is in the future. Any goroutine may call it.
func (s *Source) HeldUntil() int64 { return s.link.HeldUntil.Load() }

// HasWaitingInput reports whether the source waits, or has just done so. Any goroutine may call it.
func (s *Source) HasWaitingInput() bool { return s.dispatcher.HasWaitingInput(s.link) }

// HasWaitingInput is [Source.HasWaitingInput] for all sources of a connection.
func (d *Dispatcher) HasWaitingInput(link *netio.Link) bool {
	until := link.HeldUntil.Load()
	if until == 0 || until == stillWaiting {
		return until == stillWaiting
	}
	return d.config.Clock.Now().Sub(time.Unix(0, until)).Abs() <= InputGap
}

// reportAbandoned counts messages that still waited for a transform when the server closed their connection.
func (s *Source) reportAbandoned(messages int) {
	s.dispatcher.drops.Report(drops.ConnectionClosed, int64(messages), s.own.id, func() string {
		return fmt.Sprintf("transforms in account %q: connection %d was closed while its messages waited",
			s.account.name, s.own.id)
	})
}
