package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/internal/backlog"
	"github.com/trellismq/trellis/core/delivery/pause"
)

// backlogWorker is the [backlog.Worker] of one account.
type backlogWorker struct{ source Source }

// backlogQueue returns the account's backlog, which is made on first use.
func (a *Account) backlogQueue() *backlog.Queue {
	if q := a.backlog.Load(); q != nil {
		return q
	}
	w := new(backlogWorker)
	w.source.Init(a.dispatcher, SourceConfig{Kind: KindService})
	w.source.from.sendsFor = forBacklog
	w.source.Bind(a, nil)
	w.source.deliverer.output.crossAccount = true
	a.backlog.CompareAndSwap(nil, backlog.New(a.name, a.dispatcher.Budgets(), w))
	return a.backlog.Load()
}

func (w *backlogWorker) PauseUntil(server string, r pause.Request, room <-chan struct{}) {
	w.source.from.dispatcher.pauses.asker.PauseUntil(server, r, room)
}

func (w *backlogWorker) Deliver(batch []*backlog.Entry) {
	w.deliver(batch)
	for _, e := range batch {
		for _, r := range routeOf(e).receivers {
			r.sub.target.backlogged.Add(-1)
		}
	}
}

// deliver runs the deliver hook of the current pipeline, and writes the results.
func (w *backlogWorker) deliver(batch []*backlog.Entry) {
	s := &w.source
	s.Begin()
	defer s.End()
	var match *matchEntry
	var matched *backlog.Entry
	for _, e := range batch {
		if s.from.dispatcher.ctx.Err() != nil { // the pipeline may be gone
			return
		}
		route, content := routeOf(e), e.Message()
		if route.origin != s.from.account || route.publisher != s.from.backlogPublisher {
			s.Flush()
			s.Bind(route.origin, nil) // consumers are told there of withheld deliveries
			s.from.backlogPublisher = route.publisher
		}
		sameSubjects := match != nil && bytes.Equal(match.subject, content.Subject) &&
			bytes.Equal(matched.Message().Exported, content.Exported)
		if !sameSubjects || !slices.Equal(routeOf(matched).receivers, route.receivers) {
			match = w.match(&content, route)
			matched = e
		}
		if len(match.plain)+len(match.queues) > 0 {
			s.deliverer.deliverStored(match, &Message{
				Account: route.account().name, Subject: content.Subject, Reply: content.Reply,
				HeaderSize: content.HeaderSize, Payload: content.Payload, StoredSubject: content.Stored,
				Connection: content.Connection, kind: route.kind,
			})
		}
	}
}

// match returns an entry that leads to those receivers which still subscribe.
func (w *backlogWorker) match(m *backlog.Message, from *backlogRoute) *matchEntry {
	e := &matchEntry{subject: m.Subject, checked: true, watchesCopies: w.source.batch.egressActive()}
	w.source.builder.exported = m.Exported
	defer func() { w.source.builder.exported = nil }()
	for _, r := range from.receivers {
		if r.sub.queue == "" && r.sub.hasEnded() {
			continue
		}
		var members []destination
		for _, sub := range append([]*Subscription{r.sub}, w.substitutes(e, r.sub)...) {
			d := w.source.builder.newDestination(e, sub)
			d.shadow = r.shadow
			members = append(members, d)
		}
		switch {
		case len(members) == 1:
			e.plain = append(e.plain, members[0])
		case r.sub.hasEnded():
			e.queues = append(e.queues, queueGroup{members: members[1:], preferred: len(members) - 1})
		default:
			e.queues = append(e.queues, queueGroup{members: members, preferred: 1})
		}
	}
	e.findSafeSize()
	e.shape = e.chooseShape()
	return e
}

// substitutes returns the other clients in the queue group of chosen. One of them gets the message if chosen leaves
// before that has passed the deliver hook, or if the hook leaves nothing for chosen.
func (w *backlogWorker) substitutes(e *matchEntry, chosen *Subscription) (others []*Subscription) {
	s := &w.source
	if chosen.queue == "" {
		return nil
	}
	found := s.builder.match(chosen.account, e.subject)
	for i := range found.Queues {
		for _, sub := range withoutHidden(found.Queues[i].Members) {
			isMember := sub.queue == chosen.queue && sub.shadowOf == nil && sub.target.subscriber != nil
			if isMember && sub != chosen && s.builder.reaches(e, sub) {
				others = append(others, sub)
			}
		}
	}
	return others
}
