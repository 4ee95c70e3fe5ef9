package webhooks

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

const (
	// The bounds of the back-off between probes.
	firstProbeDelay = time.Second
	maxProbeDelay   = 20 * time.Second
	// After maxStreak failures in a row, requests start slowInterval apart. So a wrong URL does not use up a delivery
	// of each message at once, while a receiver that fails for every second message keeps its rate.
	maxStreak    = 32
	slowInterval = 80 * time.Millisecond
	// A path is flaky for flakyPeriod after a repeat has succeeded, as when some servers behind a proxy are down. One
	// relapse then proves little, so it takes maxRelapses.
	flakyPeriod = 5 * time.Second
	maxRelapses = 24
)

// tick is a logical time, which orders the requests and failures of one breaker. It starts at 1.
type tick uint64

// trial is the history of one event within one delivery. The zero value is that of an untried event.
type trial struct {
	failedAt  tick
	notBefore time.Time
	// relapses counts the repeats that have failed although another message had succeeded since the failure before.
	relapses int
	isProbe  bool // describes the next request
}

func (t *trial) isUntried() bool { return t.failedAt == 0 }

// streak describes the failures since the last success.
type streak struct {
	failures int
	since    time.Time
	firstID  string // the event that has had the first failure
	isSpread bool   // another event has failed too
	latest   outcome
	cause    string // of the outage; empty while the receiver counts as up
	downAt   tick   // the latest failure that has used no delivery, or 0
	loneID   string // the event that has had all such failures, or ""

	delay     time.Duration // of the back-off
	repeatAt  time.Time     // the next probe with a message that has failed
	untriedAt time.Time     // the next probe with another one
	heldUntil time.Time     // from Retry-After
	// prefersUntried makes both kinds of probes take turns, so that neither starves.
	prefersUntried bool
}

func (s streak) isSlow() bool          { return s.failures >= maxStreak }
func (s streak) isLone(id string) bool { return s.downAt == 0 || s.loneID == id }

// breaker is a circuit breaker. It decides which failures use up a delivery, and slows requests while none succeeds.
type breaker struct {
	log *slog.Logger
	// changed is raised when a reload has ended the waits.
	changed signal

	mu          sync.Mutex // guards the fields below
	clock       tick
	succeededAt tick // the start of the latest request that has succeeded
	reloadedAt  tick
	streak      streak
	culprit     string // the ID of the latest event that has failed ambiguously among successes
	flakyUntil  time.Time
}

func newBreaker(log *slog.Logger) *breaker { return &breaker{log: log, changed: newSignal()} }

// admission returns what may be sent now.
func (b *breaker) admission() admission {
	b.mu.Lock()
	defer b.mu.Unlock()
	return admission{b.streak, b.succeededAt, b.reloadedAt}
}

// call sends the request of an event. An ambiguous outcome becomes failed once it has proved to be the event's own.
func (b *breaker) call(e event, t *trial, send func() result) result {
	b.mu.Lock()
	b.clock++
	startedAt := b.clock
	followsSuccess := !t.isUntried() && b.succeededAt > t.failedAt
	b.mu.Unlock()

	r := send()

	b.mu.Lock()
	defer b.mu.Unlock()
	if followsSuccess {
		t.relapses++
	}
	if r.outcome == ambiguous && b.isOwnFailureLocked(e.id, t, followsSuccess) {
		b.culprit = e.id
		r.outcome = failed
	}
	if r.outcome.isUndecided() {
		b.backOffLocked(e.id, t, r)
	} else {
		b.recordAnswerLocked(t, r, startedAt)
	}
	if r.outcome.isUndecided() || r.outcome == failed {
		b.countFailureLocked(e, r)
	}
	return r
}

// isOwnFailureLocked judges an ambiguous failure. The culprit's later deliveries need no further success.
func (b *breaker) isOwnFailureLocked(id string, t *trial, followsSuccess bool) bool {
	if time.Now().Before(b.flakyUntil) {
		return followsSuccess && t.relapses >= maxRelapses
	}
	return followsSuccess || id == b.culprit && b.streak.isLone(id)
}

func (b *breaker) recordAnswerLocked(t *trial, r result, startedAt tick) {
	s := &b.streak
	if r.outcome == accepted {
		b.succeededAt = max(b.succeededAt, startedAt)
		s.failures = 0
		if !t.isUntried() {
			b.flakyUntil = time.Now().Add(flakyPeriod)
		}
	}
	if startedAt < s.downAt {
		return // the request is older than the outage
	}
	if s.cause != "" && !s.showsOutage(r) {
		b.log.Info("The receiver of a webhook is up again")
		s.cause = ""
	}
	if r.outcome == accepted {
		*s = streak{}
	}
	s.latest = r.outcome
	s.heldUntil = time.Time{}
}

// showsOutage reports whether the receiver counts as down after r. A wrong secret stops all messages, however few. A
// server error may be one message's own, until another gets it too.
func (s streak) showsOutage(r result) bool {
	isGeneral := s.isSlow() || r.label == "401" || s.isSpread && strings.HasPrefix(r.label, "5")
	return r.outcome.isUndecided() || r.outcome == failed && isGeneral
}

func (b *breaker) countFailureLocked(e event, r result) {
	s := &b.streak
	if s.failures == 0 {
		s.since = time.Now()
		s.firstID = e.id
		s.isSpread = false
	}
	s.isSpread = s.isSpread || e.id != s.firstID
	s.failures++
	successMayFollow := b.succeededAt > 0 && time.Since(s.since) < firstProbeDelay
	isCertain := r.outcome.isOutage() || r.retryAfter > 0 || !successMayFollow
	if !isCertain || !s.showsOutage(r) {
		return
	}
	if s.cause == "" {
		b.log.Warn("The receiver of a webhook is down", "sequence", e.sequence, "error", r.reason)
	}
	s.cause = fmt.Sprintf("%s, for message %d", r.reason, e.sequence)
}

// backOffLocked sets the times of the next probe, and of the event's next request.
func (b *breaker) backOffLocked(id string, t *trial, r result) {
	s, now := &b.streak, time.Now()
	isLone := s.isLone(id)
	s.loneID = ""
	if isLone {
		s.loneID = id
	}
	b.clock++
	s.downAt = b.clock
	s.latest = r.outcome
	if s.delay == 0 || t.isProbe {
		s.delay = min(max(2*s.delay, firstProbeDelay), maxProbeDelay)
		s.repeatAt = now.Add(jitter(s.delay))
		s.untriedAt = s.repeatAt
		s.prefersUntried = t.isProbe && !t.isUntried() && r.outcome != unreachable
		if s.prefersUntried && isLone { // the message may be the cause
			s.untriedAt = now.Add(firstProbeDelay)
		}
	}
	t.failedAt = b.clock
	t.notBefore = now.Add(r.retryAfter)
	if r.retryAfter > 0 && (r.outcome.isOutage() || !isLone) {
		s.heldUntil = later(s.heldUntil, t.notBefore)
	}
	if r.outcome == unavailable && t.relapses > 0 {
		// Each repeat of this event stops all others, so they get time in between.
		t.notBefore = t.notBefore.Add(min(time.Duration(t.relapses)*2*firstProbeDelay, maxProbeDelay))
	}
}

// probeNow ends the back-off.
func (b *breaker) probeNow() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reloadedAt = b.clock
	b.streak.delay = 0
	b.streak.repeatAt = time.Time{}
	b.streak.untriedAt = time.Time{}
	b.streak.heldUntil = time.Time{}
	b.changed.raise()
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
