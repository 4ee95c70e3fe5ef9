package state

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// sweepInterval is the time between two readings of new session records, and before a failed expiry is tried again.
const sweepInterval = 30 * time.Second

// reportInterval is the time between two looks at a disconnect that is not complete.
const reportInterval = 5 * time.Second

// sweeper publishes delayed wills and those of crashed servers, and deletes expired sessions. Every server reads all
// records and sets its own timers, so no server is needed for it. The conditional store of the record selects the one
// that acts.
type sweeper struct {
	account *account
	timer   clock.Timer
	next    atomic.Uint64 // the first sequence that sweep has not read

	mu     sync.Mutex
	timers map[string]*recordTimer // by hash
}

// recordTimer is the timer of one version of a record.
type recordTimer struct {
	clock.Timer
	seq uint64
}

func (w *sweeper) sweep() {
	a := w.account
	if !a.manager.holds(a) {
		return
	}
	defer w.repeat()
	if !a.isReady() && !a.isWatched.Load() || a.isOutdated() || a.manager.core.IsWithdrawn(a.name) {
		a.manager.releaseIfUnused(a)
		return
	}
	a.forgetOldTakeovers()
	a.withdrawals.forgetOld(a.manager.now())
	if a.owners.anyIsMissing() { // to find its records
		w.next.Store(0)
	}
	err := a.js.Walk(sessionStream, a.sessions+"*", w.next.Load(), func(m *api.StoredMsg) bool {
		w.next.Store(m.Seq + 1)
		if r, err := decodeRecord(m.Data); err == nil {
			a.manager.bringUpToDate(r)
			w.inspect(r, m.Seq)
		}
		return true
	})
	if err != nil {
		a.owners.doubt()
	}
	if errors.Is(err, api.ErrStreamNotFound) {
		a.manager.releaseIfUnused(a)
	}
	if !a.isReady() { // the rest serves this server's clients
		return
	}
	if err == nil {
		err = a.checkConsumers()
	}
	a.refreshShares()
	if err = cmp.Or(err, a.sweepReceipts()); err != nil {
		a.manager.config.Log.Debugf("Unable to read the MQTT sessions of account %q: %v", a.name, err)
	}
}

// repeat schedules the next sweep.
func (w *sweeper) repeat() {
	w.account.manager.wheel.Arm(&w.timer, sweepInterval, func(time.Time) { go w.sweep() })
}

func (w *sweeper) inspect(r *record, seq uint64) {
	a, hash := w.account, Hash(r.ID)
	if !a.manager.stored(r) {
		a.noteRemoteRecord(hash, seq) // in case its announcement was lost
	}
	switch state := a.owners.of(r); {
	case state == ownerRunning:
	case state == ownerMissing:
		w.arm(hash, seq, giveUpDelay)
	case state == ownerGone && (r.OpenWill != nil || r.Client != nil) && a.manager.stored(r):
		w.arm(hash, seq, returnDelay)
	case state == unowned && !(r.Disconnected.IsZero() && a.manager.stored(r) && (r.Clean || r.Expiry > 0)):
		w.schedule(r, seq)
	case a.liveSession(hash) == nil: // the connection has ended without storing that
		w.arm(hash, seq, 0)
	default:
		w.schedule(r, seq)
	}
}

// schedule sets the timer of a record that has a pending will or an end.
func (w *sweeper) schedule(r *record, seq uint64) {
	if (r.OpenWill != nil || r.Client != nil) && !r.Disconnected.IsZero() { // its writes may be done already
		w.arm(Hash(r.ID), seq, 0)
		return
	}
	at, ok := r.endsAt()
	if r.Will != nil && (!ok || r.Will.Due.Before(at)) {
		at = r.Will.Due
		ok = true
	}
	if ok {
		w.arm(Hash(r.ID), seq, at.Sub(w.account.manager.time.Wall()))
	}
}

func (w *sweeper) arm(hash string, seq uint64, after time.Duration) {
	a, timer := w.account, &recordTimer{seq: seq}
	w.mu.Lock()
	defer w.mu.Unlock()
	if old := w.timers[hash]; old != nil {
		if old.seq > seq {
			return
		}
		a.manager.wheel.Stop(&old.Timer)
	}
	put(&w.timers, hash, timer)
	a.manager.wheel.Arm(&timer.Timer, min(after, 24*time.Hour), func(time.Time) {
		go func() {
			w.mu.Lock()
			if w.timers[hash] == timer {
				delete(w.timers, hash)
			}
			w.mu.Unlock()
			if err := w.expire(hash); err != nil && !conflict(err) && !a.manager.closing.Load() {
				a.warnf("Unable to expire MQTT session record %d in account %q: %v", seq, a.name, err)
				w.arm(hash, seq, sweepInterval)
			}
		}()
	})
}

// hasten makes the timer of a record that has the sequence seq, or a later one, expire at once.
func (w *sweeper) hasten(hash string, seq uint64) {
	w.mu.Lock()
	if timer := w.timers[hash]; timer != nil {
		seq = max(seq, timer.seq)
	}
	w.mu.Unlock()
	w.arm(hash, seq, 0)
}

func (w *sweeper) cancel(hash string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if timer := w.timers[hash]; timer != nil {
		w.account.manager.wheel.Stop(&timer.Timer)
		delete(w.timers, hash)
	}
}

// expire does what is due for the current record with a hash.
func (w *sweeper) expire(hash string) error {
	a := w.account
	if !a.manager.holds(a) {
		return nil // the state that replaces it reads all records again
	}
	end, err := a.beginCleanUp(a.steps.expiries, nil) // before the claim, for which a CONNECT would wait
	if err != nil {
		return err
	}
	defer end()
	release, ok := a.claim(hash, a.requester.timeout())
	if !ok {
		return ErrBusy
	}
	defer release()
	if s := a.liveSession(hash); s != nil && (!s.closed.Load() || !a.manager.wait(s.finished, a.requester.timeout())) {
		return nil // the end of that connection sets a new timer
	}
	r, seq, err := a.loadRecord(hash)
	if err != nil {
		a.owners.doubt()
	}
	if r == nil {
		return err
	}
	switch state := a.owners.of(r); {
	case state == ownerRunning:
	case state == ownerMissing:
		w.arm(hash, seq, giveUpDelay)
	case state == ownedHere && a.isRepeatingWill(hash), !a.isReady() && !a.manager.hasOpenStreams(a.name):
		w.arm(hash, seq, sweepInterval)
	case state == ownedHere && r.Client != nil && (a.isReporting(hash) || !a.awaitEvents(a.manager.serving)):
		w.arm(hash, seq, reportInterval)
	default:
		return w.settle(r, seq, state)
	}
	return nil
}

// settle does what is due for a record for which no other process or goroutine has work left.
func (w *sweeper) settle(r *record, seq uint64, state ownership) (err error) {
	a := w.account
	now := a.manager.time.Wall()
	verdict := publishLate
	switch {
	case state == ownerGone && r.OpenWill != nil:
		verdict, err = a.judgeOpenWill(r)
	case r.Crashed && r.Will != nil: // it has waited for its delay
		verdict, err = a.judgeByRetained(r.Will, storedAfter(r.Disconnected))
	}
	switch {
	case err != nil:
		return err
	case verdict == leaveToWitnesses:
		w.arm(Hash(r.ID), seq, giveUpDelay)
		return nil
	case verdict == discardLate:
		r.OpenWill = nil
		r.Will = nil
	}
	wasTakenOver := r.Crashed
	orphaned := state != unowned || r.Disconnected.IsZero() && a.manager.stored(r)
	if orphaned {
		r.release(state, now)
	}
	// If this process has taken the record over earlier, that write may have been in doubt, and no event has followed.
	if r.Client != nil && (state == ownerGone || wasTakenOver) {
		var isComplete bool
		seq, isComplete, err = a.reportLost(r, seq)
		if err != nil {
			return err
		}
		if !isComplete {
			w.arm(Hash(r.ID), seq, reportInterval)
			return nil
		}
	}
	r.Client = nil
	ended := r.expired(now)
	r.Clean = r.Clean || ended // a clean session is never resumed
	isWillDue := r.Will != nil && (ended || !now.Before(r.Will.Due))
	if isWillDue {
		var isRepeating bool
		seq, isRepeating, err = w.publishDue(r, seq)
		if err != nil || isRepeating {
			return err
		}
	}
	if orphaned || ended || isWillDue || verdict == discardLate {
		seq, err = a.storeRecord(r, seq)
		if err != nil {
			return err
		}
	}
	if !ended {
		w.schedule(r, seq)
		return nil
	}
	if err := a.discard(r, seq, true); err != nil {
		return err
	}
	return a.js.DeleteMessage(sessionStream, seq)
}

// publishDue takes the will out of r, and publishes it. It first stores a record that has the will and makes this
// process its owner, and returns the sequence of that.
func (w *sweeper) publishDue(r *record, seq uint64) (_ uint64, isRepeating bool, err error) {
	a, will := w.account, r.Will
	if !a.isReady() {
		if err := a.prepare(); err != nil {
			return 0, false, err
		}
	}
	r.Will = nil
	owned := *r
	owned.Owner = a.asOwner()
	owned.OpenWill = will
	seq, err = a.storeRecord(&owned, seq)
	if err != nil {
		return 0, false, err
	}
	return seq, a.publishWill(will, Hash(r.ID), seq), nil
}
