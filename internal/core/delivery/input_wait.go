package delivery

import (
	"fmt"
	"math"
	"time"

	"github.com/trellismq/trellis/internal/core/drops"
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

func (s *Source) noteWait() {
	if s.heldUntil.Load() != stillWaiting {
		s.heldUntil.Store(stillWaiting)
	}
}

func (s *Source) endWait() {
	if s.heldUntil.Load() == stillWaiting {
		s.heldUntil.Store(s.dispatcher.config.Clock.Now().UnixNano())
	}
}

// HeldUntil returns the last time at which a wait kept the source's socket from being read, in Unix nanoseconds. While
// one does, the time is in the future. Any goroutine may call it.
func (s *Source) HeldUntil() int64 { return s.heldUntil.Load() }

// HasWaitingInput reports whether the source waits, or has just done so. Any goroutine may call it.
func (s *Source) HasWaitingInput() bool {
	until := s.heldUntil.Load()
	if until == 0 || until == stillWaiting {
		return until == stillWaiting
	}
	return s.dispatcher.config.Clock.Now().Sub(time.Unix(0, until)).Abs() <= InputGap
}

// reportAbandoned counts messages that still waited for a transform when the server closed their connection.
func (s *Source) reportAbandoned(messages int) {
	s.dispatcher.drops.Report(drops.ConnectionClosed, int64(messages), s.own.id, func() string {
		return fmt.Sprintf("transforms in account %q: connection %d was closed while its messages waited",
			s.account.name, s.own.id)
	})
}
