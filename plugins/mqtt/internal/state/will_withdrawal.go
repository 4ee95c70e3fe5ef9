package state

import (
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/session"
)

// A will that stays in its session's record is published after a crash, so a DISCONNECT has to take it out.

const (
	// maxWithdrawalWait is how long a connection stays open after its DISCONNECT while that write is not confirmed.
	maxWithdrawalWait = 2 * time.Second
	// withdrawalInterval is the pause between two attempts in an outage. It is shorter than shutdownTimeout.
	withdrawalInterval = 500 * time.Millisecond
	// withdrawnSubject announces a withdrawal that is not stored. The body is the release token of its connection.
	withdrawnSubject = responsePrefix + "withdrawn"
	// maxTokenSize is above the size of any release token.
	maxTokenSize = 64
	// withdrawalMemory is how long a server keeps an announcement. It must outlast the outage.
	withdrawalMemory = 24 * time.Hour
)

// HasWill reports whether the connection has a will.
func (s *Session) HasWill() bool { return s.will != nil }

// Leave is Close for a connection that is still open, and whose DISCONNECT discards its will. It closes the connection
// once the will is out of the record. await waits a limited time for that.
func (s *Session) Leave(d Disconnection) (await func()) {
	withdrawn := make(chan struct{})
	isFirst := s.closeAfter(func() {
		_ = s.withdrawWill() // finish tries again
		s.conn.Close(session.ClientClosed)
		close(withdrawn)
	}, d)
	if !isFirst {
		return func() {}
	}
	return func() { s.account.manager.wait(withdrawn, maxWithdrawalWait) }
}

// withdrawWill takes a will that is published or discarded out of the session's record. The other steps of a session's
// end may wait until after a restart. The caller holds s.changing.
func (s *Session) withdrawWill() error {
	if s.record.OpenWill == nil || s.superseded() {
		return nil
	}
	next := s.record.clone()
	next.OpenWill = nil
	seq, err := s.account.storeRecord(next, s.seq.Load())
	if conflict(err) { // an earlier attempt may have been applied without a response
		current, currentSeq, _ := s.account.loadRecord(s.hash)
		if current != nil && current.OpenWill == nil && current.Owner != nil && *current.Owner == *next.Owner {
			seq = currentSeq
			err = nil
		}
	}
	if err != nil {
		return err
	}
	s.seq.Store(seq)
	s.mu.Lock()
	s.record = next
	s.mu.Unlock()
	return nil
}

// withdrawWillAfterOutage repeats withdrawWill until the stream answers. It gives up when the server has stopped, and
// when the client's next connection waits, which replaces the record.
func (s *Session) withdrawWillAfterOutage() {
	m := s.account.manager
	for m.ctx.Err() == nil && !isClosed(s.awaited) {
		err := s.withdrawWill()
		if err != nil {
			s.announceWithdrawal()
		}
		if !isOutage(err) {
			return
		}
		m.wait(s.awaited, withdrawalInterval)
	}
}

// announceWithdrawal tells the other servers of a discarded will that is still in the session's record. They would
// publish it if this server ended now. Any goroutine may call it.
func (s *Session) announceWithdrawal() {
	s.mu.Lock()
	r := s.record
	s.mu.Unlock()
	if !s.withdraws.Load() || r == nil || r.OpenWill == nil || r.ReleaseToken == "" {
		return
	}
	a := s.account
	_ = a.service.Publish(a.name, withdrawnSubject, "", nil, []byte(r.ReleaseToken)) // fails if the account is gone
}

// withdrawals has the announced withdrawals of an account. It is safe for concurrent use.
type withdrawals struct {
	mu      sync.Mutex
	byToken map[string]time.Time // the latest announcement
}

func (w *withdrawals) note(token string, now time.Time) {
	if token == "" || len(token) > maxTokenSize {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	put(&w.byToken, token, now)
}

func (w *withdrawals) has(token string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, found := w.byToken[token]
	return found
}

func (w *withdrawals) forgetOld(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.byToken, func(_ string, at time.Time) bool { return now.Sub(at) >= withdrawalMemory })
}
