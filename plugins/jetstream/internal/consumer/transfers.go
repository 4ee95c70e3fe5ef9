package consumer

import (
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
)

const (
	// maxFailures is the number of failed messages that a copier remembers for its status.
	maxFailures = 1024
	// warningInterval is the least time between two warnings of a copier.
	warningInterval = 30 * time.Second
)

// Transfers returns the state of the forwards and dead letters that this server works. It waits for no consumer.
func (s *Set) Transfers() (all []transfer.Status) {
	for _, c := range s.copying() {
		if f := c.forwarder.Load(); f != nil {
			state := c.engine.State()
			status := f.copier.progress.status(c, transfer.Forward, state.Remaining+uint64(state.Pending))
			status.Missed = state.Evicted.Unprocessed
			if c.Config().PauseUntil.After(s.env.Time.Wall()) {
				status.WaitingSince = time.Time{}
			}
			all = append(all, status)
		}
		if d := c.deadLetters.Load(); d != nil {
			status := d.copier.progress.status(c, transfer.DeadLetter, d.backlog.Load())
			status.Missed = c.engine.State().Evicted.DeadLetters
			all = append(all, status)
		}
	}
	return all
}

// copying returns the consumers that forward messages or have dead letters, in no order.
func (s *Set) copying() (found []*Consumer) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, c := range s.byName {
		if c.forwarder.Load() != nil || c.deadLetters.Load() != nil {
			found = append(found, c)
		}
	}
	return found
}

// copyProgress is what a copier reports. The consumer's goroutine changes it, and any goroutine may call status.
type copyProgress struct {
	warning  string // the log message for a failure
	warnedAt int64

	mu       sync.Mutex             // guards the fields below
	since    int64                  // when work began to wait or last moved; 0 if none waits
	failures map[uint64]copyFailure // of the messages that are not stored yet, by stream sequence
	obstacle copyFailure            // keeps all messages from being sent, unless its error is nil
	// outage covers the failures since the last progress. It lasts while limits replace the failed messages.
	outage copyFailure
}

type copyFailure struct {
	since int64 // the first attempt
	err   error // of the latest attempt
}

// begin notes that work waits.
func (p *copyProgress) begin(now int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.since == 0 {
		p.since = now
	}
}

// idle notes that no work waits, apart from failed messages.
func (p *copyProgress) idle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = 0
	p.endIdleOutageLocked()
}

func (p *copyProgress) endIdleOutageLocked() {
	if p.since == 0 && len(p.failures) == 0 {
		p.outage = copyFailure{}
	}
}

// advance notes that a message is done.
func (p *copyProgress) advance(seq uint64, now int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = now
	p.outage = copyFailure{}
	delete(p.failures, seq)
}

// fail records and logs a failed attempt.
func (p *copyProgress) fail(c *Consumer, m *pendingCopy, err error) {
	if now := c.env.Now(); now-p.warnedAt >= int64(warningInterval) {
		p.warnedAt = now
		c.env.Log.Warn(p.warning, "consumer", c.name, "sequence", m.seq, "error", redact.Rejection(err))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.outage.err == nil {
		p.outage.since = m.sentAt
	}
	p.outage.err = err
	if p.failures == nil {
		p.failures = make(map[uint64]copyFailure)
	}
	if earlier, repeated := p.failures[m.seq]; repeated {
		p.failures[m.seq] = copyFailure{earlier.since, err}
	} else if len(p.failures) < maxFailures {
		p.failures[m.seq] = copyFailure{m.sentAt, err}
	}
}

// setObstacle records why no message can be sent. nil clears that.
func (p *copyProgress) setObstacle(err error, now int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.obstacle.err == nil {
		p.obstacle.since = now
	}
	p.obstacle.err = err
}

// prune forgets the failures of messages that have left the consumer, and reports whether others remain.
func (p *copyProgress) prune(remains func(seq uint64) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.failures, func(seq uint64, _ copyFailure) bool { return !remains(seq) })
	p.endIdleOutageLocked()
	return len(p.failures) > 0
}

func (p *copyProgress) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = 0
	p.failures = nil
	p.outage = copyFailure{}
}

// status reports the oldest failed message even while others move, since that one is stuck.
func (p *copyProgress) status(c *Consumer, kind transfer.Kind, backlog uint64) transfer.Status {
	status := transfer.Status{Kind: kind, Account: c.env.Account, Stream: c.env.Name, Name: c.name, Backlog: backlog}
	if backlog == 0 {
		return status
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	shown := copyFailure{since: p.since}
	var oldest uint64
	for seq, failure := range p.failures {
		if oldest == 0 || seq < oldest {
			oldest = seq
			shown = failure
		}
	}
	if p.outage.err != nil && (shown.err == nil || p.outage.since < shown.since) {
		shown = p.outage
	}
	if p.obstacle.err != nil {
		shown = p.obstacle
	}
	status.WaitingSince = nanotime.ToTime(c.env.ToWall(shown.since))
	if shown.err != nil {
		status.LastError = printable.Line(redact.Rejection(shown.err))
	}
	return status
}
