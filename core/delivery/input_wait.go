package delivery

import (
	"math"
	"time"

	"github.com/trellismq/trellis/core/netio"
)

// While a source waits for a transform, an authorizer or a receiver, its socket is not read. Its peer is then not
// silent, and may have left in good order behind the unread input. Every such wait is recorded here.

// InputGap is the time after a wait for which a connection is taken to have more input. It covers the next read.
const InputGap = 250 * time.Millisecond

// stillWaiting is the value of HeldUntil from the start of a wait to the end of its batch.
const stillWaiting = math.MaxInt64

// beginWait must precede a wait of the source's goroutine. It also leaves a goroutine that serves other connections.
func (pr *profile) beginWait() {
	pr.link.Detach()
	pr.noteWait()
}

// beginCompute must precede a transform that runs on the source's goroutine, for a number of messages. It counts as a
// wait, because any transform can be slow.
func (sb *sourceBatch) beginCompute(messages int) {
	sb.from.noteWait()
	if sb.tenantContext == nil { // a tenant has left the poller, and waits for the turns of its budget instead
		sb.from.link.Work(messages)
	}
}

// BeginCall implements [pipeline.Scheduler]. The messages were counted when they were added to their run.
func (eg *egress) BeginCall() time.Time {
	eg.batch.beginCompute(0)
	return eg.from.link.WorkDeadline()
}

func (pr *profile) noteWait() {
	if pr.link.HeldUntil.Load() != stillWaiting {
		pr.link.HeldUntil.Store(stillWaiting)
	}
}

func (pr *profile) endWait() {
	if pr.link.HeldUntil.Load() == stillWaiting {
		pr.link.HeldUntil.Store(pr.dispatcher.config.Clock.Now().UnixNano())
	}
}

// BeginWait must precede a wait of the source's goroutine. It also leaves a goroutine that serves other connections.
func (s *Source) BeginWait() { s.from.beginWait() }

// HeldUntil returns the last time at which a wait kept the source's socket from being read, in Unix nanoseconds. While
// one does, the time is in the future. Any goroutine may call it.
func (s *Source) HeldUntil() int64 { return s.from.link.HeldUntil.Load() }

// HasWaitingInput reports whether the source waits, or has just done so. Any goroutine may call it.
func (s *Source) HasWaitingInput() bool { return s.from.dispatcher.HasWaitingInput(s.from.link) }

// HasWaitingInput is [Source.HasWaitingInput] for all sources of a connection.
func (d *Dispatcher) HasWaitingInput(link *netio.Link) bool {
	until := link.HeldUntil.Load()
	if until == 0 || until == stillWaiting {
		return until == stillWaiting
	}
	return d.config.Clock.Now().Sub(time.Unix(0, until)).Abs() <= InputGap
}
