package delivery

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/sublist"
)

// Interest is the number of local subscriptions to a subject in a queue group, or 1 for any number of plain ones. A
// count of zero withdraws it.
type Interest struct {
	Subject, Queue string
	Count          int
}

// InterestWatcher follows the local interest of an account.
type InterestWatcher interface {
	// InterestChanged is called in order, before the subscribing or unsubscribing call returns. It must not block,
	// subscribe or keep changes.
	InterestChanged(changes []Interest)
}

// LocalInterest counts what the clients and services of this server subscribe to in one account, including the shadows
// of other accounts' subscriptions. It costs nothing until it is first watched.
type LocalInterest struct {
	list      *sublist.List[*Subscription]
	tracking  sync.Once
	responses sync.Once

	mu       sync.Mutex
	counts   map[interestKey]int
	watchers []InterestWatcher
	change   [1]Interest // scratch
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

// Watch passes the current interest to w, and then every change.
func (l *LocalInterest) Watch(w InterestWatcher) {
	l.tracking.Do(l.track)
	l.Snapshot(func(all []Interest) {
		w.InterestChanged(all)
		l.watchers = append(l.watchers, w)
	})
}

// Unwatch ends the calls of w. With withdraw, the last one withdraws all interest.
func (l *LocalInterest) Unwatch(w InterestWatcher, withdraw bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watchers = slices.DeleteFunc(l.watchers, func(other InterestWatcher) bool { return other == w })
	if withdraw {
		w.InterestChanged(l.listLocked(false))
	}
}

// Snapshot calls do with the current interest of a watched account. No change overlaps with the call.
func (l *LocalInterest) Snapshot(do func(all []Interest)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do(l.listLocked(true))
}

func (l *LocalInterest) listLocked(withCounts bool) []Interest {
	all := make([]Interest, 0, len(l.counts))
	for key, n := range l.counts {
		if !withCounts {
			n = 0
		}
		all = append(all, key.interest(n))
	}
	return all
}

func (k interestKey) interest(n int) Interest {
	if k.queue == "" {
		n = min(n, 1)
	}
	return Interest{k.subject, k.queue, n}
}

// track starts counting. A subscription that changes during the scan of the existing ones is seen twice.
func (l *LocalInterest) track() {
	l.list.Observe(func(c sublist.Change[*Subscription]) {
		if sub := c.Entry; sub.announced() {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.setLocked(sub, !c.Removed)
		}
	})
	var existing sublist.Result[*Subscription]
	l.list.ReverseMatch(">", &existing)
	for _, g := range existing.Queues {
		existing.Plain = append(existing.Plain, g.Members...)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, sub := range existing.Plain {
		if sub.announced() && sub.count == notYetCounted {
			l.setLocked(sub, true)
		}
	}
}

// announced reports whether other servers learn of the subscription.
func (s *Subscription) announced() bool {
	return !s.localOnly && (s.target.kind == KindClient || s.target.kind == KindService)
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
}

func (l *LocalInterest) addLocked(key interestKey, delta int) {
	if l.counts == nil {
		l.counts = make(map[interestKey]int)
	}
	before := l.counts[key]
	if l.counts[key] = before + delta; before+delta == 0 {
		delete(l.counts, key)
	}
	if l.change[0] = key.interest(before + delta); l.change[0] != key.interest(before) {
		for _, w := range l.watchers {
			w.InterestChanged(l.change[:])
		}
	}
}

// announceResponses adds permanent interest in the reply subjects that this server gives the account's services.
func (a *Account) announceResponses() {
	l := &a.local
	l.responses.Do(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.addLocked(interestKey{subject: responsePrefix + string(a.replyToken) + ".>"}, 1)
	})
}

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
