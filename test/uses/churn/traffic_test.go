//go:build integration

package churn

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// interval is the time between two messages of a flow.
const interval = 2 * time.Millisecond

// flow is the numbered messages of one publisher on one subject.
type flow struct {
	id      int
	account string
	subject string
	from    *server
	conn    *nats.Conn
	// responses is nil unless the messages are requests. Each response has a reply subject, on which the requester
	// confirms it.
	responses *receiver
}

func (f *flow) String() string {
	return fmt.Sprintf("%q in %s from %s", f.subject, f.account, f.from.Name)
}

// audience is a subscriber or a queue group, as the receiver of several flows.
type audience map[int]*receiver

// addFlows creates the publishers, and the receivers that exist throughout.
func (w *world) addFlows() {
	all, hub := w.servers(), w.sites[0].servers

	jobs := w.addPublishers(importer, "jobs.open", all, 2)
	w.addSubscribers(importer, "jobs.open", all, jobs)
	w.addGroup(importer, "jobs.open", all, jobs)
	w.addDeniedMembers("jobs.*", all)

	tenantJobs := w.addPublishers(tenant, "jobs.open", all, 1)
	w.addSubscribers(tenant, "jobs.*", all, tenantJobs)
	w.addGroup(tenant, "jobs.open", all, tenantJobs)

	w.addGroup(importer, "second", all, w.addPublishers(importer, "first", hub, 1)) // the hub must map these only once

	w.addPublishers(importer, "void.open", all, 1) // no member may get these
	w.addDeniedMembers("void.*", all)

	feed := w.addPublishers(exporter, "feed.open", hub, 1)
	w.addSubscribers(importer, "feed.open", all, feed)
	w.addGroup(importer, "feed.open", all, feed)

	w.addGuard("feed", all, w.addPublishers(exporter, "feed.secret", hub, 1))
	w.addGuard("news", all, w.addPublishers(importer, "news.secret", all, 1))

	w.addService(importer, "ask", all, w.addPublishers(importer, "ask", all, 1))
	w.addService(exporter, "service", hub, w.addPublishers(importer, "service", all, 1))

	for _, leaf := range w.sites[1:] {
		raw := w.addPublishers(importer, "raw."+leaf.name, hub, 1)
		w.addSubscribers(importer, "work."+leaf.name, leaf.servers, raw)
		w.addGroup(importer, "work."+leaf.name, leaf.servers, raw)
	}
}

func (w *world) addPublishers(account, subject string, among []*server, n int) (flows []*flow) {
	for range n {
		f := &flow{id: len(w.flows), account: account, subject: subject, from: oneOf(w.random, among...)}
		f.conn = f.from.connect(account)
		w.flows = append(w.flows, f)
		flows = append(flows, f)
	}
	return flows
}

func (w *world) newAudience(name string, flows []*flow) audience {
	a := make(audience)
	for _, f := range flows {
		a[f.id] = w.ledger.addReceiver(f, name)
	}
	return a
}

// record enters a message into the ledger. The payload is the flow's ID and the message's number.
func (w *world) record(a audience, m *nats.Msg) {
	first, second, _ := strings.Cut(string(m.Data), " ")
	id, _ := strconv.Atoi(first)
	n, err := strconv.Atoi(second)
	switch {
	case err != nil: // "no responders", so the ledger finds the request lost
	case a[id] == nil:
		w.t.Errorf("the subscription to %q got a message of %v", m.Sub.Subject, w.flows[id])
	default:
		w.ledger.receive(a[id], n)
	}
}

func (w *world) subscribe(nc *nats.Conn, subject, queue string, handle nats.MsgHandler) *nats.Subscription {
	sub, err := nc.QueueSubscribe(subject, queue, handle)
	if err != nil {
		w.t.Errorf("subscribing to %q: %v", subject, err)
	}
	return sub
}

func (w *world) addSubscribers(account, subject string, among []*server, flows []*flow) {
	for _, s := range among {
		if w.random.IntN(3) == 0 {
			w.note("%s has a subscriber to %q in %s", s.Name, subject, account)
			a := w.newAudience("the subscriber on "+s.Name, flows)
			for _, r := range a {
				r.ordered = true
			}
			w.subscribe(s.connect(account), subject, "", func(m *nats.Msg) { w.record(a, m) })
		}
	}
}

// addService makes requests of the flows, and adds a group that responds.
func (w *world) addService(account, subject string, among []*server, flows []*flow) {
	for _, f := range flows {
		f.responses = w.ledger.addReceiver(f, "the requester")
	}
	g := w.newGroup(account, subject, among, flows)
	g.confirmTo = "confirm." + subject
	confirmations := w.newAudience("the subscriber to confirmations", flows)
	w.subscribe(oneOf(w.random, among...).connect(account), g.confirmTo, "",
		func(m *nats.Msg) { w.record(confirmations, m) })
	w.addWorker(g)
}

func (w *world) startTraffic() (stop func()) {
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-done:
				return
			case <-time.After(interval):
			}
			for _, f := range w.flows {
				w.publish(f)
			}
		}
	}()
	return func() {
		close(done)
		<-stopped
	}
}

func (w *world) publish(f *flow) {
	m := &nats.Msg{Subject: f.subject, Data: fmt.Appendf(nil, "%d %d", f.id, w.ledger.publish(f))}
	if f.responses != nil {
		m.Reply = nats.NewInbox()
		sub := w.subscribe(f.conn, m.Reply, "", func(response *nats.Msg) {
			w.record(audience{f.id: f.responses}, response)
			_ = response.Respond(response.Data) // without a reply subject, the confirmation is missed
		})
		time.AfterFunc(2*settle, func() { _ = sub.Unsubscribe() }) // fails only at the end of the test
	}
	if err := f.conn.PublishMsg(m); err != nil {
		w.t.Errorf("publishing %v: %v", f, err)
	}
}
