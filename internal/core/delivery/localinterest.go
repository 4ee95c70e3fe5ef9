package delivery

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/sublist"
)

// Interest is the number of local subscriptions to a subject in a queue group, or 1 for any number of plain ones. A
// count of zero withdraws it.
type Interest struct {
	Subject, Queue string
	Count          int
	// Origin is the cluster of the leaf nodes that have the interest, peerproto.NoOrigin, or "" for this server.
	Origin string
	// StreamMark says that Count sets or clears the stream mark of plain interest, which has an entry of its own.
	StreamMark bool
}

// InterestWatcher follows the local interest of an account.
type InterestWatcher interface {
	// InterestChanged is called in order, before the subscribing or unsubscribing call returns. It must not block,
	// subscribe or keep changes.
	InterestChanged(changes []Interest)
}

// LocalInterest counts what the clients, services and leaf nodes of this server subscribe to in one account, including
// the shadows of other accounts' subscriptions. It costs nothing until Track or Watch is called.
type LocalInterest struct {
	list       SubscriptionList
	tracking   sync.Once
	responses  sync.Once
	responding atomic.Bool // the account has had a response mapping

	mu         sync.Mutex
	counts     map[interestKey]int
	leafSubs   map[*Subscription]int          // the weight that each one has in leafCounts
	leafCounts map[interestKey]map[string]int // by origin
	marks      countedMarks
	watchers   []originWatcher
	change     [1]Interest // scratch
}

type originWatcher struct {
	InterestWatcher
	support OriginSupport
}

type interestKey struct{ subject, queue string }

// countState says whether a subscription is part of the counts. It is guarded by LocalInterest.mu.
type countState uint8

const (
	notYetCounted countState = iota
	counted
	uncounted
)

// LocalInterest returns the interest that the account announces to other servers.
func (a *Account) LocalInterest() *LocalInterest { return &a.local }

// Track starts counting. Counting a subscription as it arrives is much cheaper than scanning for it later.
func (l *LocalInterest) Track() { l.tracking.Do(l.track) }

// Watch passes the current interest to w, and then every change.
func (l *LocalInterest) Watch(w InterestWatcher, support OriginSupport) {
	l.Track()
	l.Snapshot(support, func(all []Interest) {
		w.InterestChanged(all)
		l.watchers = append(l.watchers, originWatcher{w, support})
	})
}

// Unwatch ends the calls of w. With withdraw, the last one withdraws all interest.
func (l *LocalInterest) Unwatch(w InterestWatcher, withdraw bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.watchers, func(other originWatcher) bool { return other.InterestWatcher == w })
	if i < 0 {
		return
	}
	if withdraw {
		all := l.listLocked(l.watchers[i].support)
		for j := range all {
			all[j].Count = 0
		}
		w.InterestChanged(all)
	}
	l.watchers = slices.Delete(l.watchers, i, i+1)
}

// Snapshot calls do with the current interest of a watched account. No change overlaps with the call.
func (l *LocalInterest) Snapshot(support OriginSupport, do func(all []Interest)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do(l.listLocked(support))
}

func (l *LocalInterest) listLocked(support OriginSupport) []Interest {
	all := make([]Interest, 0, len(l.counts))
	for key, n := range l.counts {
		all = append(all, key.interest(n+l.mergedLocked(key, support)))
	}
	for key, origins := range l.leafCounts {
		if n := l.mergedLocked(key, support); n > 0 && l.counts[key] == 0 {
			all = append(all, key.interest(n))
		}
		for origin, n := range origins {
			if support.separates(origin) {
				all = append(all, key.interest(n))
				all[len(all)-1].Origin = origin
			}
		}
	}
	return all
}

// mergedLocked returns the interest of leaf nodes that is announced as local.
func (l *LocalInterest) mergedLocked(key interestKey, support OriginSupport) (sum int) {
	if support == AllOrigins {
		return 0
	}
	for origin, n := range l.leafCounts[key] {
		if !support.separates(origin) {
			sum += n
		}
	}
	return sum
}

func (k interestKey) interest(n int) Interest {
	if k.queue == streamMarkQueue {
		return Interest{Subject: k.subject, Count: min(n, 1), StreamMark: true}
	}
	if k.queue == "" {
		n = min(n, 1)
	}
	return Interest{Subject: k.subject, Queue: k.queue, Count: n}
}

// track starts counting. A subscription that changes during the scan of the existing ones is seen twice.
func (l *LocalInterest) track() {
	l.mu.Lock()
	l.leafSubs, l.leafCounts = make(map[*Subscription]int), make(map[interestKey]map[string]int)
	l.mu.Unlock()
	l.list.Observe(func(c sublist.Change[*Subscription]) { l.update(c.Entry, c.Removed, false) })
	for _, sub := range allSubscriptions(l.list) {
		l.update(sub, false, true)
	}
}

func (l *LocalInterest) update(sub *Subscription, removed, scanned bool) {
	switch {
	case !sub.announced():
	case sub.target.peer != nil:
		l.updateLeaf(sub, removed)
	default:
		l.mu.Lock()
		defer l.mu.Unlock()
		if !scanned || sub.count == notYetCounted {
			l.setLocked(sub, !removed)
		}
	}
}

func allSubscriptions(list SubscriptionList) []*Subscription {
	var all sublist.Result[*Subscription]
	list.ReverseMatch(">", &all)
	for _, g := range all.Queues {
		all.Plain = append(all.Plain, g.Members...)
	}
	return all.Plain
}

// announced reports whether the other servers of the cluster learn of the subscription.
func (s *Subscription) announced() bool {
	if link := s.target.leafLink(); link != nil {
		return !link.Spoke
	}
	return !s.localOnly && s.target.hold == nil && (s.target.kind == KindClient || s.target.kind == KindService)
}

func (l *LocalInterest) setLocked(sub *Subscription, present bool) {
	was := sub.count == counted
	if sub.count = uncounted; present {
		sub.count = counted
	}
	switch key := (interestKey{sub.subject, sub.queue}); {
	case present && !was:
		l.addLocked(key, 1)
	case was && !present:
		l.addLocked(key, -1)
	}
	delta := l.marks.recount(sub, !present)
	if delta != 0 {
		l.addLocked(sub.streamMarkKey(), delta)
	}
}

func (l *LocalInterest) addLocked(key interestKey, delta int) {
	if l.counts == nil {
		l.counts = make(map[interestKey]int)
	}
	before := l.counts[key]
	if l.counts[key] = before + delta; before+delta == 0 {
		delete(l.counts, key)
	}
	if key.queue != "" || before == 0 || before+delta == 0 {
		l.notifyLocked(key, "", delta)
	}
}

// notifyLocked reports that the count of one origin has changed by delta.
func (l *LocalInterest) notifyLocked(key interestKey, origin string, delta int) {
	if len(l.watchers) == 0 {
		return
	}
	local := l.counts[key]
	for _, w := range l.watchers {
		n, shown := local+l.mergedLocked(key, w.support), ""
		if w.support.separates(origin) {
			n, shown = l.leafCounts[key][origin], origin
		}
		if l.change[0] = key.interest(n); l.change[0] != key.interest(n-delta) {
			l.change[0].Origin = shown
			w.InterestChanged(l.change[:])
		}
	}
}

// announceResponses adds permanent interest in the reply subjects that this server gives the account's services.
func (a *Account) announceResponses() {
	l := &a.local
	l.responses.Do(func() {
		l.responding.Store(true)
		a.refreshImplied()
		a.announceResponsesToGateways()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.addLocked(interestKey{subject: a.responseWildcard()}, 1)
	})
}

func (a *Account) responseWildcard() string { return responsePrefix + string(a.replyToken) + ".>" }

// WatchAccounts calls changed for every active account, and from then on when one becomes active, before anything is
// published in it, or is removed. The dispatcher is locked during the calls.
func (d *Dispatcher) WatchAccounts(changed func(a *Account, active bool)) (cancel func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range d.mu.accounts {
		changed(a, true)
	}
	d.mu.watchers = append(d.mu.watchers, &changed)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mu.watchers = slices.DeleteFunc(d.mu.watchers, func(w *func(*Account, bool)) bool { return w == &changed })
	}
}

func (d *Dispatcher) notifyLocked(a *Account, active bool) {
	for _, changed := range d.mu.watchers {
		(*changed)(a, active)
	}
}

// HasAccount reports whether an account is defined. It takes no lock.
func (d *Dispatcher) HasAccount(name string) bool {
	_, ok := d.config.Accounts.Lookup(name)
	return ok
}
