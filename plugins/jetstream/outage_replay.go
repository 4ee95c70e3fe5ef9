package jetstream

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/schedule"
	"github.com/trellismq/trellis/plugins/jetstream/internal/unstored"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

const (
	// maxLoneFailures is how often the write of a single publish may fail, each time just after the store has passed a
	// test. That publish is then the cause. It is dropped, or it would stop the stream for good.
	maxLoneFailures = 2
	// maxIsolated is how many such publishes one outage isolates. Each failure stops all streams of the store, so the
	// next write that fails is dropped as a whole.
	maxIsolated = 2
	// The first and the longest delay after a failed test of the store.
	firstTestDelay, maxTestDelay = 100 * time.Millisecond, time.Second
	// replayBatchBytes is the size at which a batch of a replay is appended.
	replayBatchBytes = 1 << 20
)

// replayer takes one outage to its end.
type replayer struct {
	*outageKeeper
	outage *storeOutage
	// turn is nil until a replay has failed. The streams of a store then replay one at a time, because the write of one
	// would otherwise fail with that of another, and take the blame.
	turn         *wait.Mutex
	loneFailures int  // of the oldest publish
	isolated     int  // publishes that were dropped for that
	wroteAll     bool // the last replay has had no cautious beginning
}

// run returns when the kept publishes are stored, or ctx ends.
func (r *replayer) run(ctx context.Context) {
	hasEnded := r.replayUntilStored(ctx)
	close(r.outage.done)
	r.outage.cancel()
	if !hasEnded {
		r.stream.announce(false) // its successor takes requests in their order again
	}
}

// attempt is one try to append all kept publishes, which may take several portions.
type attempt struct {
	last     uint64             // the stream's last sequence when the engine resumed
	left     []unstored.Publish // taken from the kept ones, and not appended yet
	leftSize int64
	appended int64 // bytes
	step     int   // publishes in the next write
}

func (r *replayer) replayUntilStored(ctx context.Context) bool {
	s := r.stream
	for {
		endNotices := s.keepAnnouncingStop()
		last, hasResumed := r.awaitStore(ctx)
		if !hasResumed {
			endNotices()
			return false
		}
		a := &attempt{last: last, step: 1}
		works := r.replayBulk(ctx, a)
		endNotices()
		if works {
			// Requests have been sent past the queues. They must be refused before the stream takes messages again.
			s.announceResumed(ctx)
			s.awaitInboxStored(ctx)
			works = r.replay(a, math.MaxInt64, noOutage)
		}
		r.endTurn()
		if works {
			return true
		}
		turn, _ := s.js.replayTurns.LoadOrStore(s.engine.Settings().Store, new(wait.Mutex))
		r.turn = turn.(*wait.Mutex)
	}
}

// replayBulk appends portions of a large backlog until a small rest is left, and reports false if the store fails. The
// outage lasts meanwhile, so clients' publishes wait in the queues, and requests are refused after each portion.
func (r *replayer) replayBulk(ctx context.Context, a *attempt) bool {
	s := r.stream
	var pace leaderqueue.Pace
	initial := r.keptSize()
	for left := initial; left > pace.Portion() && ctx.Err() == nil; left = a.leftSize + r.keptSize() {
		if left > initial+intake.WindowBytes-a.appended/2 {
			break // senders without a queue outrun the replay, and only a full inbox slows them down
		}
		began := s.Clock.Now()
		before := a.appended
		works := r.replay(a, pace.Portion(), awaitingStore)
		if !works {
			return false
		}
		if a.appended-before >= pace.Portion() { // the first ones are smaller
			pace.NoteStored(s.Clock.Now().Sub(began))
		}
		s.awaitInboxStored(ctx)
	}
	return true
}

func (k *outageKeeper) keptSize() int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.kept.Size()
}

func (r *replayer) endTurn() {
	if r.turn != nil {
		r.turn.Unlock()
	}
}

// awaitStore returns the last sequence of the stream once the engine has resumed, it is the stream's turn, and the
// store has taken a record.
func (r *replayer) awaitStore(ctx context.Context) (last uint64, hasResumed bool) {
	s := r.stream
	backoff := wait.Backoff{First: firstTestDelay, Limit: maxTestDelay}
	for {
		select {
		case last = <-r.outage.resumed:
		case <-ctx.Done():
			return 0, false
		}
		hasTurn := r.turn == nil || r.turn.LockContext(ctx)
		if !hasTurn {
			return 0, false
		}
		if r.testStore(ctx) == nil {
			return last, true
		}
		r.endTurn()
		wait.SleepOn(ctx, s.Clock, backoff.Next()) // the engine resumes at once if the store opens
	}
}

// testStore returns nil if the store takes writes. Once a publish is suspected, the store must also take a deletion:
// the write of a publish may remove an older message, and the publish is not to blame if that fails.
func (r *replayer) testStore(ctx context.Context) error {
	if r.loneFailures > 0 || r.isolated > 0 {
		return engine.TestDeletion(ctx, r.stream.engine)
	}
	return engine.TestWrite(ctx, r.stream.engine)
}

// replay appends some bytes of the kept publishes while it has the window to itself, and then enters the next state.
// It reports false if it has to keep all that are left instead.
func (r *replayer) replay(a *attempt, bytes int64, next outageState) (works bool) {
	window := r.stream.publisher.window
	window.Exclusively(func() {
		r.takeKept(a)
		portion := a.left
		if next == awaitingStore && r.isolated < maxIsolated { // requests wait for a single write
			portion = portion[:min(a.step, len(portion))]
		}
		n, size := unstored.Prefix(portion, bytes)
		unwritten := r.appendAll(a, a.left[:n])
		window.Wait()
		works = len(unwritten) == 0 && r.endReplay(next)
		if !works {
			r.keepAgain(a.left[n-len(unwritten):])
			return
		}
		clear(a.left[:n])
		a.left = a.left[n:]
		a.leftSize -= size
		a.appended += size
	})
	return works
}

// takeKept moves the kept publishes to the attempt, except those that the stream has, or cannot take.
func (r *replayer) takeKept(a *attempt) {
	publishes := r.beginReplay()
	if a.appended == 0 { // later ones have been in no write
		if len(publishes) > 0 && publishes[0].IsStored(a.last) {
			r.loneFailures = 0
		}
		publishes = slices.DeleteFunc(publishes, func(p unstored.Publish) bool { return p.IsStored(a.last) })
		publishes = r.withoutCauses(publishes)
	}
	_, size := unstored.Prefix(publishes, math.MaxInt64)
	a.left = append(a.left, publishes...)
	a.leftSize += size
}

// keepAgain puts publishes that a replay has not reached behind those whose write has failed.
func (r *replayer) keepAgain(left []unstored.Publish) {
	for i := range left {
		left[i].Sequence = 0 // the stream lacks it, and the replay may have used its sequence again
	}
	r.inherit(left)
}

// endReplay enters the next state, unless a write has failed or the stream has ended.
func (k *outageKeeper) endReplay(next outageState) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.is(replaying) {
		return false
	}
	k.state.Store(int32(next))
	if next == noOutage {
		k.current = nil
	}
	return true
}

// withoutCauses drops the publishes that have made the earlier replays fail.
func (r *replayer) withoutCauses(publishes []unstored.Publish) []unstored.Publish {
	switch {
	case r.wroteAll:
		before := len(publishes)
		publishes = slices.DeleteFunc(publishes, func(p unstored.Publish) bool { return p.Sequence != 0 })
		r.reportLost(before-len(publishes), "its store fails at several messages, and has failed at their write")
	case r.loneFailures == maxLoneFailures && len(publishes) > 0:
		r.reportLost(1, "its store fails whenever this message is written")
		publishes = publishes[1:]
		r.loneFailures = 0
		r.isolated++
	}
	return publishes
}

// appendAll appends publishes until the store fails or the window closes, and returns the rest. It begins with a single
// one, and doubles that number after each write. So a publish that the store cannot take soon fails alone.
func (r *replayer) appendAll(a *attempt, publishes []unstored.Publish) (left []unstored.Publish) {
	p := r.stream.publisher
	r.wroteAll = r.isolated == maxIsolated
	if r.wroteAll {
		return publishes[p.appendKept(publishes):]
	}
	for len(publishes) > 0 {
		n := p.appendKept(publishes[:min(a.step, len(publishes))])
		publishes = publishes[n:]
		p.window.Wait()
		hasFailed := !r.is(replaying)
		if hasFailed && a.step == 1 {
			r.loneFailures++
		}
		if hasFailed || n == 0 {
			break
		}
		r.loneFailures = 0
		r.noteProgress()
		a.step = min(2*a.step, math.MaxInt32/2)
	}
	return publishes
}

func (r *replayer) noteProgress() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outage.movedAt = r.stream.Clock.Now()
}

func (k *outageKeeper) beginReplay() []unstored.Publish {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.is(awaitingStore) {
		k.state.Store(int32(replaying))
	}
	return k.kept.TakeAll()
}

// appendKept validates publishes again, and appends them within Window.Exclusively. It returns their number, which is
// lower if the window has closed.
func (p *publisher) appendKept(publishes []unstored.Publish) (appended int) {
	s := p.stream
	for appended < len(publishes) {
		if s.mayCancelSchedule(publishes[appended]) {
			p.window.Wait()
		}
		b, n := s.batchOfKept(publishes[appended:])
		p.prepare(b)
		if !p.window.AcquireExclusive(b) {
			break
		}
		s.engine.Append(b)
		appended += n
	}
	return appended
}

// mayCancelSchedule reports whether the validation of a publish depends on the outcome of earlier ones.
func (s *stream) mayCancelSchedule(p unstored.Publish) bool {
	mayCancel := func(part unstored.Part) bool { return schedule.MayCancel(part.Header) }
	return s.Config().AllowSchedules && slices.ContainsFunc(p.Parts, mayCancel)
}

// batchOfKept returns a validated batch with the first n of some publishes.
func (s *stream) batchOfKept(publishes []unstored.Publish) (b *engine.Batch, n int) {
	b = intake.NewBatch()
	size := int64(0)
	for _, p := range publishes {
		if size >= replayBatchBytes || n > 0 && s.mayCancelSchedule(p) {
			break
		}
		start := len(b.Messages)
		for _, part := range p.Parts {
			m := b.Add(part.Subject, part.Header, part.Body, nil)
			var h wire.PublishHeaders
			if len(m.Header) > 0 {
				h.Parse(m.Header)
			}
			s.validate(s.Config(), m, &h, intake.Published)
		}
		intake.JoinParts(b.Messages[start:])
		size += p.Size()
		n++
	}
	return b, n
}
