package webhooks

import (
	"log/slog"
	"sync"
	"time"
)

const (
	// The bounds of the back-off between probes.
	firstProbeDelay = time.Second
	maxProbeDelay   = 20 * time.Second
	// maxStreak is how many different messages may fail ambiguously in a row before only probes are sent. A receiver
	// that refuses every second message keeps its rate.
	maxStreak = 32
	// maxRelapses is the relapse at which a failure is the message's own, although other messages fail too.
	maxRelapses = 3
	// A path is flaky for flakyPeriod after a repeat has succeeded, as when some servers behind a proxy are down. A
	// failure among successes then proves little, so maxFlakyRelapses replaces maxRelapses.
	flakyPeriod      = 5 * time.Second
	maxFlakyRelapses = 24
	// loneGrace is how long a message is repeated uncounted if there is no other one to compare it with.
	loneGrace = time.Minute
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

// streak describes the failures since the last success, except those that are a message's own.
type streak struct {
	events    map[string]bool // the IDs of up to maxStreak
	startedAt tick
	since     time.Time
	graceEnd  time.Time // of a lone message
	latest    outcome
	cause     string // of the outage; empty while the receiver counts as up

	delay     time.Duration // of the back-off
	repeatAt  time.Time     // the next probe with a message that has failed
	untriedAt time.Time     // the next probe with another one
	heldUntil time.Time     // from Retry-After
	// prefersUntried makes both kinds of probes take turns, so that neither starves.
	prefersUntried bool
}

func (s *streak) isLone() bool { return len(s.events) == 1 }

// isOpen reports whether only probes are sent.
func (s *streak) isOpen() bool {
	return s.latest.isOutage() || len(s.events) >= maxStreak || !s.heldUntil.IsZero()
}

// breaker is a circuit breaker. It tells an outage from a message's own failure, by comparing different messages.
type breaker struct {
	log *slog.Logger
	// changed is raised when a reload has ended the waits.
	changed signal

	mu          sync.Mutex // guards the fields below
	clock       tick
	succeededAt tick // the start of the latest request that has succeeded
	reloadedAt  tick
	streak      streak
	culprit     string // the ID of the latest event that has failed alone among successes
	flakyUntil  time.Time
}

func newBreaker(log *slog.Logger) *breaker { return &breaker{log: log, changed: newSignal()} }

// outage returns why the receiver is down, or "", and the time of the next probe.
func (b *breaker) outage() (cause string, probeAt time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.streak.cause, later(b.streak.repeatAt, b.streak.heldUntil)
}

// admission returns what may be sent now.
func (b *breaker) admission() admission {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &b.streak
	return admission{
		isOpen: s.isOpen(), isUnreachable: s.latest == unreachable, prefersUntried: s.prefersUntried,
		repeatAt: later(s.repeatAt, s.heldUntil), untriedAt: later(s.untriedAt, s.heldUntil),
		succeededAt: b.succeededAt, reloadedAt: b.reloadedAt,
	}
}

// call sends the request of an event. An ambiguous outcome becomes failed once it has proved to be the event's own.
func (b *breaker) call(id string, t *trial, send func() result) result {
	b.mu.Lock()
	b.clock++
	startedAt := b.clock
	followsSuccess := !t.isUntried() && b.succeededAt > t.failedAt
	b.mu.Unlock()

	r := send()

	b.mu.Lock()
	defer b.mu.Unlock()
	if r.outcome == accepted && !t.isUntried() {
		b.flakyUntil = time.Now().Add(flakyPeriod)
	}
	if !r.outcome.isUndecided() {
		b.recordAnswerLocked(r, startedAt)
		return r
	}
	if followsSuccess {
		t.relapses++
	}
	// A timeout takes long enough for the comparison to happen meanwhile.
	wasOvertaken := r.label == timeoutLabel && b.succeededAt > startedAt
	failsAlone := (followsSuccess || wasOvertaken) && len(b.streak.events) == 0
	if failsAlone && !r.outcome.isOutage() {
		b.culprit = id
	}
	b.extendStreakLocked(id, r)
	isLoneCause := b.streak.isLone() && (id == b.culprit || time.Now().After(b.streak.graceEnd))
	keepsRelapsing := followsSuccess && t.relapses >= maxRelapses
	if time.Now().Before(b.flakyUntil) {
		isLoneCause = false
		keepsRelapsing = followsSuccess && t.relapses >= maxFlakyRelapses
	}
	if !r.outcome.isOutage() && (isLoneCause || keepsRelapsing) {
		b.streak.cause = ""
		r.outcome = failed
		return r
	}
	b.reportOutageLocked(r)
	b.backOffLocked(t, r)
	return r
}

func (b *breaker) recordAnswerLocked(r result, startedAt tick) {
	if r.outcome == accepted {
		b.succeededAt = max(b.succeededAt, startedAt)
	}
	if startedAt < b.streak.startedAt {
		return // the request is older than the failures
	}
	if b.streak.cause != "" {
		b.log.Info("The receiver of a webhook is up again")
	}
	if r.outcome == accepted {
		b.streak = streak{}
		return
	}
	// A refusal shows that the receiver can be reached, but not that it takes any message.
	b.streak.latest = r.outcome
	b.streak.cause = ""
	b.streak.heldUntil = time.Time{}
}

func (b *breaker) extendStreakLocked(id string, r result) {
	s, now := &b.streak, time.Now()
	b.clock++
	if len(s.events) == 0 {
		*s = streak{events: make(map[string]bool), startedAt: b.clock, since: now, graceEnd: now.Add(loneGrace)}
	}
	if len(s.events) < maxStreak {
		s.events[id] = true
	}
	if r.outcome != ambiguous {
		s.graceEnd = now.Add(loneGrace)
	}
	if r.outcome.isOutage() {
		s.startedAt = b.clock // no request that is still open may end this outage
	}
	s.latest = r.outcome
}

func (b *breaker) reportOutageLocked(r result) {
	s := &b.streak
	if !r.outcome.isOutage() && r.retryAfter == 0 && time.Since(s.since) < firstProbeDelay {
		return // the next success may be moments away
	}
	if s.cause == "" {
		b.log.Warn("The receiver of a webhook is down", "error", r.reason)
	}
	s.cause = r.reason
}

// backOffLocked sets the times of the next probe, and of the event's next request.
func (b *breaker) backOffLocked(t *trial, r result) {
	s, now := &b.streak, time.Now()
	if s.delay == 0 || t.isProbe {
		s.delay = min(max(2*s.delay, firstProbeDelay), maxProbeDelay)
		s.repeatAt = now.Add(jitter(s.delay))
		s.untriedAt = s.repeatAt
		s.prefersUntried = t.isProbe && !t.isUntried()
		mayBeTheMessages := !r.outcome.isOutage() || s.isLone()
		if t.isProbe && mayBeTheMessages {
			s.untriedAt = now.Add(firstProbeDelay)
		}
	}
	t.failedAt = b.clock
	t.notBefore = now.Add(r.retryAfter)
	concernsAll := r.outcome.isOutage() || !s.isLone()
	if r.retryAfter > 0 && concernsAll {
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
