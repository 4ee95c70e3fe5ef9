package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/transform"
)

// readerCheck decides whether one receiver may get one message. For stored messages and their copies, it finds the
// facts on which package verdict decides. A match entry skips it if no message on its subject could fail.
type readerCheck struct {
	from  *profile
	batch *sourceBatch
}

// check returns the reason to skip d, if there is one.
func (rc *readerCheck) check(d *destination, m *Message) skipReason {
	t := d.sub.target
	switch {
	case t == rc.from.own && !rc.from.echo:
		return skipNoEcho
	case len(rc.from.cluster) > 0 && rc.from.fromCluster(d.sub) && d.shadow == nil && m.share&leafshare.Rerouting == 0:
		return skipNoEcho
	case m.audience != peerproto.Everyone && !d.belongsTo(m.audience):
		return skipAudience
	case len(m.trail) > 0 && rc.from.isForOriginCluster(m) && !rc.from.fromCluster(d.sub):
		return skipAudience
	// The same server may have announced a plain subscription on another route, to which the account has moved.
	case d.sub.closed.Load() && (t.peer == nil || t.peer.Routes == nil || d.sub.queue != ""):
		return skipUnsubscribed
	case m.delegated && d.command:
		return skipCommand
	case rc.from.canStall() && t.out.Congested() && rc.from.dispatcher.limits.Load().NoStall:
		return skipCongested
	case d.sub.filtered.Load() && t.subscriber.Denies(d.sub, d.localSubject(m)):
		return skipDenied
	case m.kind.IsStored() && !d.deferred && d.deniesStored(m, rc.batch.pipeline): // else a backlog's worker checks it
		return skipStoredDenied
	case m.kind != verdict.Published && rc.batch.stagesActive() && rc.refuses(d, m):
		return skipDenied
	}
	return deliverable
}

// hop is one step of a message towards a receiver.
type hop struct {
	receiver verdict.Receiver
	subject  []byte // the destination
	from, to string // the accounts before and after it; only an import has from
	imported string // the pattern of the import in the account from

	stored, block []byte // the message's stored subject, which may be nil, and header block; decide sets them
}

// receiver returns what the target is to a verdict.
func (t *Target) receiver() verdict.Receiver {
	switch {
	case t.readsOriginals:
		return verdict.TrustedService
	case t.subscriber != nil:
		return verdict.Client
	case t.leafLink() != nil:
		return verdict.Leaf
	case t.peer != nil:
		return verdict.Route
	case t.IsStream():
		return verdict.Stream
	}
	return verdict.Service
}

// refuses reports whether d must not get m. A mirror or source may import all that the exporter's API gives it.
func (rc *readerCheck) refuses(d *destination, m *Message) bool {
	h := hop{receiver: d.sub.target.receiver(), subject: m.Subject, to: d.sub.account.name}
	if rc.decide(m, &h) == verdict.Refuse {
		return true
	}
	if d.shadow == nil || h.receiver == verdict.TrustedService {
		return false
	}
	stream := d.shadow.shadowOf.stream
	crossing := hop{
		receiver: verdict.StreamImport, subject: m.Subject,
		from: stream.exporter.name, to: h.to, imported: stream.Remote,
	}
	return rc.decide(m, &crossing) == verdict.Refuse
}

// decideRequest returns the verdict on m as a request to another account.
func (rc *readerCheck) decideRequest(r *serviceRoute, m *Message) verdict.Verdict {
	return rc.decide(m, &hop{
		receiver: verdict.ServiceImport, subject: r.entry.subject,
		from: m.Account, to: r.service.exporter.name, imported: r.service.Local,
	})
}

// decide returns the verdict on m for one hop, and reports a refusal.
func (rc *readerCheck) decide(m *Message, h *hop) verdict.Verdict {
	if !rc.batch.stagesActive() || verdict.Relevant(m.kind, h.receiver) == 0 {
		return verdict.Decide(m.kind, h.receiver, 0)
	}
	h.stored = m.StoredSubject
	h.block = m.Header()
	if m.kind == verdict.GetResponse {
		get := m.parseGet()
		if get == nil { // an error or a status
			return verdict.Decide(verdict.Published, h.receiver, 0)
		}
		h.stored = get.Stored.Subject
		h.block = get.Stored.Header
	}
	v := verdict.Decide(m.kind, h.receiver, rc.facts(m.kind, h))
	if v == verdict.Refuse {
		rc.logKept(m)
	}
	return v
}

// facts returns the relevant facts that hold.
func (rc *readerCheck) facts(kind verdict.Kind, h *hop) verdict.Selection {
	return verdict.Relevant(kind, h.receiver).Filter(func(fact verdict.Selection) bool {
		switch fact {
		case verdict.ToProtocol:
			return reserved.NoDelegation.Covers(h.subject)
		case verdict.ToRequest:
			return reserved.Command.Covers(h.subject)
		case verdict.ToDeadLetters: // only the request tells
			return false
		}
		return rc.batch.stagesActive() && rc.holdsInPipeline(fact, kind, h)
	})
}

// holdsInPipeline tests a fact about transforms. One that it does not know holds, so that the message is refused.
func (rc *readerCheck) holdsInPipeline(fact verdict.Selection, kind verdict.Kind, h *hop) bool {
	p := rc.batch.pipeline
	switch fact {
	case verdict.Masked:
		return p.SelectedAt(transform.OnDeliver, h.to, h.stored, h.block)
	case verdict.LeavesMask:
		return h.leavesMask(p)
	case verdict.EgressSelected:
		return p.SelectedAt(pipeline.EgressHooks, h.from, h.stored, h.block) ||
			p.SelectedAt(pipeline.EgressHooks, h.to, h.stored, h.block)
	case verdict.MissesPublish:
		return p.AnyStage(transform.OnPublish, h.to, func(stage *pipeline.Stage) bool {
			passed := kind == verdict.ConsumerDelivery && stage.Selects(h.to, h.stored) // it keeps that subject
			return !passed && stage.Selects(h.to, h.subject)
		})
	case verdict.ToGuarded:
		guards := func(stage *pipeline.Stage) bool { return stage.SelectsByName(h.to, h.subject) }
		return !reserved.Inbox.Covers(h.subject) && p.AnyStage(transform.OnPublish, h.to, guards)
	case verdict.ToExported:
		hasMasks := len(p.At(transform.OnDeliver)) > 0
		return hasMasks && !reserved.Inbox.Covers(h.subject) && rc.from.account.exportsByName(h.subject)
	case verdict.ToSelected:
		return p.SelectedAt(pipeline.AllHooks, h.to, h.subject, nil)
	}
	return true
}

// leavesMask tests [verdict.LeavesMask]. The originals on the subjects of the import cross anyway.
func (h *hop) leavesMask(p *pipeline.Pipeline) bool {
	subjects := origin.Of(h.stored, h.block)
	if h.stored != nil {
		subjects = append(subjects, h.stored)
	}
	return slices.ContainsFunc(subjects, func(name []byte) bool {
		leftBehind := func(stage *pipeline.Stage) bool {
			tenant, _ := stage.Tenant()
			return tenant == "" && stage.Selects(h.from, name) && !stage.Selects(h.to, name)
		}
		return !subject.Matches(h.imported, name) && p.AnyStage(transform.OnDeliver, h.from, leftBehind)
	})
}

// exportsByName reports whether a stream export covers a subject, and not just by a pattern of wildcards.
func (a *Account) exportsByName(name []byte) bool {
	return slices.ContainsFunc(a.Exports(), func(e *exchange.Export) bool {
		return e.Kind == exchange.Streams && subject.Matches(e.Subject, name) &&
			!subject.Matches(e.Subject, pipeline.ArbitrarySubject)
	})
}

// logKept warns once per account, and then logs for debugging.
func (rc *readerCheck) logKept(m *Message) {
	rc.from.dispatcher.drops.Count(drops.Masked, 1)
	logf := rc.from.dispatcher.config.Log.Debugf
	warned := rc.from.account.loggedKept.Swap(true)
	if !warned {
		logf = rc.from.dispatcher.config.Log.Warnf
	}
	logf("A stored message was not passed to the stream, service or import on %.256q in account %q, because it "+
		"would miss its transforms there; to copy a stream, use a source", m.Subject, rc.from.account.name)
}
