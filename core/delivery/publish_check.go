package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/auth"
)

// publishCheck decides what a source may publish, and which subjects it may have the server use. It also removes the
// header fields that only servers may write.
type publishCheck struct {
	from        *profile
	batch       *sourceBatch
	readerCheck *readerCheck

	permissions *account.Permissions // nil allows everything
	isScreened  bool                 // the source sends only what another source has let in
}

// restricted reports whether the source may have permissions.
func (pc *publishCheck) restricted() bool { return pc.permissions != nil || pc.from.isHub() }

// role describes the source for the rules of reserved subjects.
func (pc *publishCheck) role() account.Publisher {
	from := pc.from
	return account.Publisher{Client: from.kind == KindClient, System: from.dispatcher.IsSystem(from.account.Account)}
}

// mayPublish reports whether a restricted source may publish on a subject.
func (pc *publishCheck) mayPublish(name []byte) bool {
	if pc.from.isLeaf() {
		return pc.from.leaf.Gate.MayReceive(name)
	}
	return CanPublish(pc.permissions, name)
}

// mayPublishAll reports whether a restricted source may publish on every subject of a pattern.
func (pc *publishCheck) mayPublishAll(pattern string) bool {
	if pc.from.isLeaf() {
		return pc.from.leaf.Gate.MayReceiveAll(pattern)
	}
	return pc.permissions.CanPublishAll(pattern)
}

// mayRead reports whether a restricted source may get the messages on a subject.
func (pc *publishCheck) mayRead(name []byte) bool {
	if pc.from.isLeaf() {
		return pc.from.leaf.Gate.MaySend(name, "")
	}
	return !pc.permissions.DeliveryDenied(name, "")
}

// deniesReply reports whether a client may not ask for responses on a subject.
func (pc *publishCheck) deniesReply(name []byte) bool {
	if !pc.role().MayReply(name) {
		return true
	}
	if pc.from.kind == KindClient && pc.batch.generation.rulesOf(pc.from.account).closes(name) {
		return true
	}
	return pc.permissions != nil && pc.deniesDestination(verdict.Published, name, 0)
}

// deniesLeafReply reports whether a leaf node asks for a response that would be a command, and that its user may not
// publish. Its deliveries pass: their reply subjects take acknowledgements, and they are never addressed as commands.
func (pc *publishCheck) deniesLeafReply(e *matchEntry, m *Message) bool {
	mayBeDelivery := !e.command && !header.HasPrefix(m.Reply, advisoryPrefix)
	return !mayBeDelivery && pc.from.isHub() && isCommand(m.Reply) && !pc.mayPublish(m.Reply)
}

// deniesDestination reports whether a restricted source may not have the server send a kind of message to a subject.
// known has the facts that only the request tells.
func (pc *publishCheck) deniesDestination(kind verdict.Kind, name []byte, known verdict.Selection) bool {
	if len(name) == 0 {
		return false
	}
	h := hop{receiver: verdict.DeniedSubject, subject: name, to: pc.from.account.name}
	facts := known | pc.readerCheck.facts(kind, &h)
	return verdict.Decide(kind, h.receiver, facts) == verdict.Refuse && !pc.mayPublish(name)
}

// mayTraceTo reports whether a client may have its trace events sent to a subject.
func (pc *publishCheck) mayTraceTo(dest []byte) bool {
	return pc.role().MayPublish(dest) && (pc.permissions == nil || pc.permissions.CanPublish(dest))
}

// deniedOfTrace returns the subject to report for a traced message whose destination is denied. If the message itself
// is certain to be denied too, that matters more.
func (pc *publishCheck) deniedOfTrace(name []byte, dest string) []byte {
	p := pc.permissions
	mayBeAllowed := p == nil || CanPublish(p, name) || p.NeedsDecision(auth.Publish, subject.View(name), "")
	if mayBeAllowed {
		return []byte(dest)
	}
	return name
}

// screenHeader returns a client's message, or a copy of it without forged fields and marked for authorization.
func (pc *publishCheck) screenHeader(m *Message) *Message {
	if pc.from.kind != KindClient {
		return m
	}
	if pc.hasForgedMark(m) {
		m = m.withoutMark()
	}
	hasStages := pc.batch.stagesActive()
	if hasStages && origin.Present(m.Header()) && pc.mayTrustOrigins(m.Header()) {
		m = m.withBlock(origin.Remove(m.Header()), m.Body())
	}
	checkedField := scheduleSourceField // without transforms, only a deny list can matter
	if hasStages {
		checkedField = scheduleTargetField
	}
	if pc.permissions != nil && bytes.Contains(m.Header(), []byte(checkedField)) {
		marked := *m
		marked.schedules = true
		return &marked
	}
	return m
}

// screenFromLeaf is screenHeader for a leaf node, which passes on what its clients write. It also makes copies of its
// own, so the origins stay, as unverified ones.
func (pc *publishCheck) screenFromLeaf(m *Message) {
	m.schedules = !m.kind.IsStored() && bytes.Contains(m.Header(), []byte(scheduleTargetField))
	if m.kind == verdict.GetResponse {
		get := m.parseGet()
		if get != nil && origin.Present(get.Stored.Header) && pc.mayTrustOrigins(get.Stored.Header) {
			stored := get.Stored
			stored.Header = origin.Unverified(stored.Header)
			*m = *m.withBlock(get.With(&stored))
		}
	} else if origin.Present(m.Header()) && pc.mayTrustOrigins(m.Header()) {
		*m = *m.withBlock(origin.Unverified(m.Header()), m.Body())
	}
}

// hasForgedMark reports whether m has the mark of a publication, and a client may have written it.
//
// A leaf node of an earlier release, or a nats-server, lets its clients do so. The mark stays on its stored messages,
// so that a mirror equals its origin. A route, gateway or hub of that kind is trusted, since it passes on the
// publications of other servers, which could loop without their mark.
func (pc *publishCheck) hasForgedMark(m *Message) bool {
	unscreened := pc.from.kind == KindClient || pc.from.isHub() && !pc.from.peer.peer.ScreensMarks && !m.kind.IsStored()
	return unscreened && pipeline.IsPublication(m.Header())
}

// mayTrustOrigins reports whether a transform may select a message of the source by its origins, in this account or in
// one that the message can reach.
func (pc *publishCheck) mayTrustOrigins(block []byte) bool {
	a, p := pc.from.account, pc.batch.pipeline
	return a.shares() && p.HasEgressStages() || p.SelectedAt(pipeline.EgressHooks, a.name, nil, block)
}
