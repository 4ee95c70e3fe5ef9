package state

import (
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/stack"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// maxConnectAttempts bounds the retries when another server writes the record at the same time.
const maxConnectAttempts = 4

// Connect binds a connection to its session, and takes that over from any other connection. present reports whether a
// stored session was resumed. It blocks. The caller must close the session, even if the connection has closed
// meanwhile.
func (m *Manager) Connect(req ConnectRequest) (s *Session, present bool, err error) {
	a, err := m.account(req.Conn.Account().Name())
	if err != nil {
		return nil, false, err
	}
	if m.config.AwaitStreamList != nil {
		m.config.AwaitStreamList()
	}
	s = &Session{
		account: a, conn: req.Conn, client: req.Client, id: req.ClientID, hash: Hash(req.ClientID), level: req.Level,
		receiveMaximum: req.ReceiveMaximum,
		finished:       make(chan struct{}), changing: make(semaphore, 1), paused: true,
	}
	s.awaited = make(chan struct{})
	s.in = inbound{session: s, receiveMaximum: req.ServerReceiveMaximum}
	s.subs.session = s
	s.subs.memberPermissions.Store(req.Conn.Permissions())
	if a.recentlyTakenOver(s.hash) {
		req.Conn.Debugf("CONNECT is held back, since client ID %q has just been taken over", s.id)
		m.sleep(flapWindow)
		return nil, false, ErrFlapping
	}
	release, ok := a.claim(s.hash, a.requester.timeout())
	if !ok {
		return nil, false, s.busyError()
	}
	defer release()
	if err := s.replaceLocal(); err != nil {
		s.reportFailedTakeover(err)
		return nil, false, err
	}

	s.changing.acquire()
	defer s.changing.release()
	a.mu.Lock()
	a.mu.live[s.hash] = s
	a.mu.Unlock()
	will := s.prepareWill(req.Will)
	var previous *record
	for range maxConnectAttempts {
		previous, err = s.bind(&req, will)
		if errors.Is(err, api.ErrStreamNotFound) || errors.Is(err, errTimeout) || errors.Is(err, errNoResponders) {
			a.doubtStreams()
		}
		if !conflict(err) && (!errors.Is(err, api.ErrStreamNotFound) || a.prepare() != nil) {
			break
		}
	}
	if err == nil && s.superseded() {
		err = ErrTakenOver
	}
	if err == nil && previous != nil {
		err = s.resume(previous)
	}
	if err != nil {
		s.reportFailedTakeover(err)
		s.Close(Disconnection{DiscardWill: true})
		return nil, false, err
	}
	req.Conn.ReportConnect() // only now, since the disconnect of a refused client would pass for that of the session
	if !m.config.Standalone {
		req.Conn.DeferDisconnect(s.hasMoved)
	}
	s.resumable = previous != nil || req.Expiry > 0
	s.will = will
	if req.Conn.IsClosed() {
		s.Close(Disconnection{})
	}
	return s, previous != nil, nil
}

func (s *Session) busyError() error {
	return fmt.Errorf("other session with client ID %q is %w", s.id, ErrBusy)
}

func (s *Session) collisionError() error {
	return fmt.Errorf("%w for account %q, session %q", ErrClientIDCollision, s.account.name, s.id)
}

// bind loads the stored record and replaces it. It returns the old record if the session continues. will may be nil.
func (s *Session) bind(req *ConnectRequest, will *storedWill) (previous *record, err error) {
	a := s.account
	stored, seq, err := s.loadReleasedRecord()
	if err != nil {
		return nil, fmt.Errorf("loading session %q: %w", s.id, err)
	}
	next, now := &record{ID: s.id}, a.manager.time.Wall()
	switch {
	case stored == nil:
	case stored.ID != s.id && !stored.expired(now):
		return nil, s.collisionError()
	case req.CleanStart || stored.Clean || stored.expired(now):
		if err := a.discard(stored, seq, true); err != nil {
			return nil, fmt.Errorf("discarding session %q: %w", s.id, err)
		}
	default:
		previous = stored
		next = stored.clone()
		next.Resumed = true
		next.Disconnected = time.Time{}
		next.Crashed = false
		next.Will = nil
		next.Unacked = nil
		next.NoneHeld = false
	}
	next.setExpiry(req.Expiry)
	next.Owner = a.asOwner()
	next.OpenWill = s.forRecord(will)
	next.Client = s.conn.DisconnectingClient()
	if next.Client != nil {
		next.Client.ClientID = ""
	}
	if !a.manager.config.Standalone {
		next.ReleaseToken = rand.Text()
		if will != nil {
			next.ReleaseToken = will.ID
		}
		next.ReleaseQueue = a.releaseQueue
		a.fenceOpenWill(stored)
	}
	seq, err = a.storeRecord(next, seq)
	if err != nil {
		return nil, err
	}
	s.seq.Store(seq)
	s.mu.Lock()
	s.record = next
	s.mu.Unlock()
	a.sweeper.cancel(s.hash)
	if stored != nil && stored.Will != nil && (previous == nil || !now.Before(stored.Will.Due)) {
		a.publishWill(stored.Will, s.hash, seq)
	}
	return previous, nil
}

// Close ends the connection's use of the session, and stores its state in the background. Any goroutine may call it.
// Only the first call counts.
func (s *Session) Close(d Disconnection) { s.closeAfter(func() {}, d) }

// closeAfter is Close with a first step, which runs in the background and holds s.changing. It reports false, and
// leaves the step out, if the session is closed already.
func (s *Session) closeAfter(first func(), d Disconnection) bool {
	if s.closed.Swap(true) {
		return false
	}
	a := s.account
	s.withdraws.Store(d.DiscardWill)
	if d.DiscardWill && !s.evicted.Load() {
		a.mu.Lock()
		delete(a.mu.takeovers, s.hash)
		a.mu.Unlock()
	}
	go func() {
		stack.Reserve()
		s.changing.acquire()
		defer s.changing.release()
		first()
		isReported := s.reportDisconnect()
		if s.seq.Load() != 0 {
			if err := s.finish(d, isReported); err != nil {
				a.warnf("Unable to store the end of MQTT session %q in account %q: %v", s.id, a.name, err)
			}
		}
		a.mu.Lock()
		delete(a.mu.live, s.hash)
		a.mu.Unlock()
		close(s.finished)
	}()
	return true
}

// finish stops the deliveries, publishes or stores the will, and stores or deletes the session. isReported is the
// result of awaitEvents, or true on a server without peers, which waits only after the will.
func (s *Session) finish(d Disconnection, isReported bool) error {
	a := s.account
	s.mu.Lock()
	out := s.out
	s.mu.Unlock()
	if out != nil {
		out.stopListening()
	}
	s.in.awaitRetry()
	if d.DiscardWill {
		s.withdrawWillAfterOutage()
	}
	s.mu.Lock()
	s.awaitLocked(func() bool { return false })
	s.in.endLocked()
	next, held := s.record.clone(), s.in.mayHold
	if s.resumable { // otherwise the held messages may not have been loaded
		s.in.noteRepetitionsLocked(next)
		next.NoneHeld = !held
	}
	if s.out != nil {
		s.out.copies.Release()
		s.out.suspendLocked(next)
	}
	s.mu.Unlock()

	will := s.will
	if d.DiscardWill || s.evicted.Load() && s.level < 5 || !s.mayPublishWill() {
		will = nil
	}
	if s.superseded() {
		return s.finishSuperseded(will)
	}
	if d.Expiry != nil {
		next.setExpiry(*d.Expiry)
	}
	next.Disconnected = a.manager.time.Wall().UTC()
	next.ReleaseToken = ""
	next.ReleaseQueue = ""
	next.Owner = nil
	next.OpenWill = nil
	if will != nil && (will.Delay == 0 || next.Clean) {
		isRepeating := s.publishWillInTurn(will)
		if isRepeating && s.record.OpenWill != nil {
			next.Owner = a.asOwner()
			next.OpenWill = s.forRecord(will)
		}
		will = nil
	}
	if a.manager.config.Standalone {
		isReported = s.awaitEventsAlone()
	}
	if isReported {
		next.Client = nil
	} else if next.Client != nil {
		a.ownForReport(next)
	}
	if next.Clean && next.OpenWill == nil && next.Client == nil {
		_ = s.withdrawWill() // after a failure, the will goes with the record
		return s.remove(next, held)
	}
	if will != nil {
		next.Will = will
		will.Due = next.Disconnected.Add(will.Delay)
		will.Decided = s.question(will)
	}
	if s.subs.membersOutdated() {
		_ = s.subs.storeMembers() // a failure of JetStream is reported below
	}
	next.trimUnacked(a.manager.RecordLimit())
	seq, err := a.storeRecord(next, s.seq.Load())
	if conflict(err) {
		return s.finishSuperseded(will)
	}
	if err != nil {
		if will != nil {
			a.publishWill(will, s.hash, s.seq.Load()) // early rather than never
		}
		a.sweeper.arm(s.hash, s.seq.Load(), sweepInterval) // the record still shows the connection, and has its will
		return err
	}
	a.sweeper.schedule(next, seq)
	return nil
}

func (s *Session) publishWillInTurn(will *storedWill) (isRepeating bool) {
	publish := func() { isRepeating = s.account.publishWill(will, s.hash, s.seq.Load()) }
	if will.Retain || will.QoS > 0 {
		s.announce(publish)
	} else { // it needs no stream
		publish()
	}
	return isRepeating
}

// remove deletes a session that has ended with its connection. The record goes last, because it alone says what else is
// to be deleted. The caller holds s.changing.
func (s *Session) remove(r *record, purgeHeld bool) error {
	a, seq := s.account, s.seq.Load()
	s.changing.release() // the wait may be long, and nothing changes a closed session
	end, err := a.beginCleanUp(a.steps.removals, s.awaited)
	s.changing.acquire()
	if err != nil {
		return err
	}
	defer end()
	err = a.discard(r, seq, purgeHeld)
	if conflict(err) { // the next connection has discarded it
		return nil
	}
	if err == nil {
		err = a.js.DeleteMessage(sessionStream, seq)
	}
	if err != nil {
		a.sweeper.arm(s.hash, seq, sweepInterval)
	}
	return err
}

// finishSuperseded publishes the will of a connection whose session is now on another server, unless the will has a
// delay and the session was resumed.
func (s *Session) finishSuperseded(will *storedWill) error {
	if will == nil || s.level < 5 {
		return nil
	}
	if will.Delay > 0 {
		if current, _, err := s.account.loadRecord(s.hash); err != nil || current != nil && current.Resumed {
			return err
		}
	}
	s.account.publishWill(will, s.hash, s.seq.Load())
	return nil
}
