package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/internal/backlog"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// backlogger decides which deliveries wait in a tenant's backlog, and puts them there; see package backlog.
type backlogger struct {
	from   *profile
	batch  *sourceBatch
	output *output

	entries []*backlog.Entry // of the message being delivered
}

// backlogRoute is the [backlog.Route] of a message.
type backlogRoute struct {
	receivers []backlogReceiver
	first     [1]backlogReceiver // backs receivers until there are more
	provenance
}

type backlogReceiver struct{ sub, shadow *Subscription }

// provenance is what transforms must know of a message besides its content.
type provenance struct {
	kind      verdict.Kind
	origin    *Account            // in which it was published
	publisher *transform.Identity // nil if unknown, or no transform reads it
}

func routeOf(e *backlog.Entry) *backlogRoute { return e.Route.(*backlogRoute) }

func (r *backlogRoute) account() *Account { return r.receivers[0].sub.account }

func (r *backlogRoute) Receivers() int { return len(r.receivers) }

func (r *backlogRoute) Equal(route backlog.Route) bool {
	other := route.(*backlogRoute)
	return r.provenance == other.provenance && slices.Equal(r.receivers, other.receivers)
}

// defersTo reports whether the source leaves the deliver hook of a subscription to its account's backlog. That goes
// on after the transforms are removed, until the subscriber has its earlier messages.
func (bl *backlogger) defersTo(sub *Subscription) bool {
	t := sub.target
	runsHookItself := bl.from.sendsFor == forBacklog || bl.from.isConnection() && bl.from.account == sub.account
	if t.subscriber == nil || t.readsOriginals || runsHookItself {
		return false
	}
	return t.backlogged.Load() > 0 ||
		bl.batch.stagesActive() && bl.batch.pipeline.TenantHooks(sub.account.name)&transform.OnDeliver != 0
}

// needsBacklog reports whether m must wait for a transform, or behind other messages for the same client.
func (bl *backlogger) needsBacklog(d *destination, m *Message) bool {
	t := d.sub.target
	switch {
	case t.backlogged.Load() > 0, m.kind.IsStored() && d.deniesStored(m, bl.batch.pipeline):
		return true
	case !bl.batch.stagesActive():
		return false
	case t.shifts.Load() != nil, m.kind == verdict.GetResponse:
		return true
	}
	selected := func(name []byte) bool {
		stages := bl.batch.pipeline.For(transform.OnDeliver, d.sub.account.name)
		return name != nil && slices.ContainsFunc(stages, func(stage pipeline.Stage) bool {
			return stage.Concerns(d.sub.account.name, t.subscriber.Type(), name)
		})
	}
	name := d.localSubject(m)
	return selected(name) || selected(m.StoredSubject) || selected(d.exportedSubject(m)) ||
		slices.ContainsFunc(origin.Of(name, m.Header()), selected) ||
		slices.ContainsFunc(origin.Of(m.StoredSubject, nil), selected)
}

// exportedSubject returns the subject of m in the exporting account if d imports it under another, or else nil.
func (d *destination) exportedSubject(m *Message) []byte {
	if d.shadow == nil || m.kind.IsStored() || bytes.Equal(d.localSubject(m), m.Subject) {
		return nil
	}
	return m.Subject
}

// stageForBacklog notes that d is to get m through the backlog. Receivers of the same message share an entry, so that
// a transform runs once for them.
func (bl *backlogger) stageForBacklog(d *destination, m *Message) {
	bl.output.write(d.staged) // what has not needed the backlog comes first
	d.sub.target.backlogged.Add(1)
	content := backlog.Message{
		Subject: d.localSubject(m), Reply: m.Reply, Payload: m.Payload, HeaderSize: m.HeaderSize,
		Stored: m.StoredSubject, Exported: d.exportedSubject(m), Connection: m.Connection,
	}
	receiver := backlogReceiver{d.sub, d.shadow}
	for _, e := range bl.entries {
		r := routeOf(e)
		if r.account() == d.sub.account && r.receivers[len(r.receivers)-1].sub != d.sub && e.Holds(&content) {
			r.receivers = append(r.receivers, receiver)
			return
		}
	}
	r := &backlogRoute{kind: m.kind, origin: bl.from.account}
	r.receivers = append(r.first[:0], receiver)
	if bl.batch.stagesActive() {
		r.publisher = bl.from.identity(bl.batch.pipeline.Reads(transform.OnDeliver))
	}
	bl.entries = append(bl.entries, backlog.NewEntry(&content, r))
}

// flushToBacklogs queues the entries of the current message. Subscribers for whom there is no room are disconnected,
// like other slow consumers.
func (bl *backlogger) flushToBacklogs() {
	for _, e := range bl.entries {
		route := routeOf(e)
		var from backlog.Publishers
		if bl.from.isRouteOrGateway() && route.origin == route.account() {
			from = backlog.Publishers{Server: bl.from.peer.peer.ID, Subject: route.receivers[0].sub.subject}
		}
		err := route.account().backlogQueue().Add(e, from)
		if err == nil {
			continue
		}
		for _, r := range route.receivers {
			r.sub.target.subscriber.BacklogFull(err)
			r.sub.target.backlogged.Add(-1)
		}
	}
	bl.entries = emptied(bl.entries)
}

// BacklogCongested reports whether an account's consumers should pause, because its deliver transforms are behind.
func (d *Dispatcher) BacklogCongested(account string) bool {
	p := d.transforms.Current()
	if p == nil || p.TenantHooks(account)&transform.OnDeliver == 0 {
		return false
	}
	a := d.ActiveAccount(account)
	if a == nil {
		return false
	}
	q := a.backlog.Load()
	return q != nil && q.Congested()
}
