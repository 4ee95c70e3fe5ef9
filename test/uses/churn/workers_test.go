//go:build integration

package churn

import (
	"time"

	"github.com/nats-io/nats.go"
)

// group is a queue group whose workers change. Every server always knows one that stays.
type group struct {
	account, subject string
	among            []*server
	audience         audience
	confirmTo        string // the reply subject of its responses, or "" if it sends none
	workers          []*worker
}

type worker struct {
	at     *server
	sub    *nats.Subscription
	joined time.Time
}

func (w *world) newGroup(account, subject string, among []*server, flows []*flow) *group {
	g := &group{account: account, subject: subject, among: among, audience: w.newAudience("the group", flows)}
	w.groups = append(w.groups, g)
	return g
}

func (w *world) addGroup(account, subject string, among []*server, flows []*flow) {
	g := w.newGroup(account, subject, among, flows)
	for range 1 + w.random.IntN(2) {
		w.addWorker(g)
	}
}

func (w *world) startWorker(g *group) *worker {
	at := oneOf(w.random, g.among...)
	w.note("%s gets a worker for %q in %s", at.Name, g.subject, g.account)
	sub := w.subscribe(at.connect(g.account), g.subject, "q", func(m *nats.Msg) {
		w.record(g.audience, m)
		if g.confirmTo != "" {
			_ = m.RespondMsg(&nats.Msg{Reply: g.confirmTo, Data: m.Data}) // a failure is a lost response
		}
	})
	return &worker{at: at, sub: sub, joined: time.Now()}
}

func (w *world) addWorker(g *group) { g.workers = append(g.workers, w.startWorker(g)) }

// replaceWorker starts a worker, and drains the oldest one once all servers know of the next.
func (w *world) replaceWorker(g *group) {
	w.addWorker(g)
	oldest := g.workers[0]
	g.workers = g.workers[1:]
	time.Sleep(time.Until(g.workers[0].joined.Add(settle)))
	w.note("%s drains a worker for %q in %s", oldest.at.Name, g.subject, g.account)
	if err := oldest.sub.Drain(); err != nil {
		w.t.Fatal(err)
	}
}

// addPassingWorker starts a worker that ends at its maximum. It sets that at once, or after its first messages.
func (w *world) addPassingWorker(g *group) {
	passing := w.startWorker(g)
	time.Sleep(oneOf(w.random, 0, settle/2))
	const inFlight = 5 // more than can be on their way to the client, which would drop them
	delivered, _ := passing.sub.Delivered()
	limit := int(delivered) + inFlight + w.random.IntN(5)
	w.note("that worker ends after %d messages", limit)
	if err := passing.sub.AutoUnsubscribe(limit); err != nil {
		w.t.Fatal(err)
	}
}

// addDeniedMembers gives some servers a member of the group "q" that may not get its jobs.
func (w *world) addDeniedMembers(pattern string, among []*server) {
	share := w.random.IntN(4)
	for _, s := range among {
		if w.random.IntN(3) < share {
			w.note("%s has a denied member for %q", s.Name, pattern)
			w.subscribe(s.connect("blind"), pattern, "q", func(m *nats.Msg) {
				w.t.Errorf("a denied member on %s got a message on %q", s.Name, m.Subject)
			})
		}
	}
}

// guard is a subscriber whose permission for secrets comes and goes.
type guard struct {
	at       *server
	receiver *receiver
}

func (w *world) addGuard(prefix string, among []*server, flows []*flow) {
	at := oneOf(w.random, among...)
	a := w.newAudience("the guard on "+at.Name, flows)
	w.subscribe(at.connect("guard"), prefix+".*", "", func(m *nats.Msg) {
		if m.Subject == prefix+".secret" {
			w.record(a, m)
		}
	})
	w.guards = append(w.guards, &guard{at: at, receiver: a[flows[0].id]})
}

func (w *world) toggleDenial(g *guard) {
	s := g.at
	s.denies = !s.denies
	w.note("%s denies secrets: %t", s.Name, s.denies)
	eachGuard := func(do func(*receiver)) {
		for _, other := range w.guards {
			if other.at == s {
				do(other.receiver)
			}
		}
	}
	if !s.denies {
		eachGuard(w.ledger.permit)
	}
	s.configure()
	s.Reload()
	if s.denies {
		eachGuard(w.ledger.deny)
	}
}
