package budget

import (
	"container/list"
	"sync"
	"time"
)

// trimInterval is how often a server with idle memory checks whether the rest of its heap needs that.
const trimInterval = time.Second

// idleList holds a server's offers of idle memory, oldest first.
type idleList struct {
	// reclaiming is held while an offer is taken up, so that no caller is refused memory that will be released. It
	// is taken before the locks of the offers' owners, and those before mu.
	reclaiming sync.Mutex

	mu   sync.Mutex  // guards the fields below, Account.idle and the elements of each Idle
	all  list.List   // of *Idle
	trim *time.Timer // nil until the first offer
}

// Idle stands for working sets that their owner can free and create again. A nil Idle is never reclaimed.
type Idle struct {
	account             *Account
	reclaim             func()
	inServer, inAccount *list.Element // nil unless it is offered
}

// NewIdle returns an Idle that is not offered yet. reclaim frees those that are not in use, and releases their
// memory. Any reservation may call it, so nothing may reserve memory under a lock that reclaim takes.
func (a *Account) NewIdle(reclaim func()) *Idle {
	if a == nil {
		return nil
	}
	return &Idle{account: a, reclaim: reclaim}
}

// Offer lets a shortage call reclaim once.
func (i *Idle) Offer() {
	if i == nil {
		return
	}
	s := i.account.server
	s.idle.mu.Lock()
	defer s.idle.mu.Unlock()
	if i.inServer != nil {
		return
	}
	i.inServer = s.idle.all.PushBack(i)
	i.inAccount = i.account.idle.PushBack(i)
	switch {
	case s.idle.trim == nil:
		s.idle.trim = time.AfterFunc(trimInterval, s.trimIdle)
	case s.idle.all.Len() == 1:
		s.idle.trim.Reset(trimInterval)
	}
}

// Withdraw ends the offer. A call of reclaim may already be on its way.
func (i *Idle) Withdraw() {
	if i == nil {
		return
	}
	l := &i.account.server.idle
	l.mu.Lock()
	defer l.mu.Unlock()
	if i.inServer == nil {
		return
	}
	l.all.Remove(i.inServer)
	i.account.idle.Remove(i.inAccount)
	i.inServer = nil
	i.inAccount = nil
}

// reclaimUntil takes up offers, those of the server or of one account, until fits holds. It reports whether it does.
func (l *idleList) reclaimUntil(offers *list.List, fits func() bool) bool {
	if fits() {
		return true
	}
	l.reclaiming.Lock()
	defer l.reclaiming.Unlock()
	_, count := l.oldest(offers)
	for range count { // busy owners renew their offers
		offer, _ := l.oldest(offers)
		if offer == nil || fits() {
			break
		}
		offer.Withdraw()
		offer.reclaim()
	}
	return fits()
}

// oldest returns the first of the offers, or nil, and their number.
func (l *idleList) oldest(offers *list.List) (*Idle, int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offers.Len() == 0 {
		return nil, 0
	}
	return offers.Front().Value.(*Idle), offers.Len()
}

// trimIdle gives idle memory to those who reserve none, such as connections and memory streams.
func (s *Server) trimIdle() {
	if s.Limit() > 0 {
		s.idle.reclaimUntil(&s.idle.all, func() bool { return s.totalRoom(newInSmallAccount) >= 0 })
	}
	s.idle.mu.Lock()
	defer s.idle.mu.Unlock()
	if s.idle.all.Len() > 0 {
		s.idle.trim.Reset(trimInterval)
	}
}
