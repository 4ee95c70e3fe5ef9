package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxHookDepth is the number of hooks before one receiver: export, import, and the two parts of deliver.
const maxHookDepth = 4

// egressHook holds the export, import or deliver transforms that some receivers of a match entry share. Hooks form
// chains towards the receivers. They may change the subject that receivers see, but not who receives the message.
type egressHook struct {
	chain    *hookChain
	previous *egressHook // nil for the first
	shared   *egressHook // the part of a deliver hook that all subscribers share, and that this one continues; or nil
	depth    int         // number of hooks before it
	index    int         // in matchEntry.hooks

	// name is the subject of unchanged messages here. With renamed, it is the result of the stages before firstStage.
	name       []byte
	renamed    bool
	firstStage int
	local      []byte // the subject by which receivers' permissions judge the messages
	resolved   bool   // every stage depends only on the subject and is already applied
	boundary   boundary
	exported   []byte // the subject before an import, if a stage selects only that; otherwise nil
}

// isFirst reports whether no hook before h changes the messages that are published on the entry's subject.
func (h *egressHook) isFirst() bool { return h.previous == nil || h.previous.resolved }

// isDeliver reports whether h is a deliver hook. h may be nil.
func (h *egressHook) isDeliver() bool { return h != nil && h.chain.Hook == transform.OnDeliver }

// beforeDeliver returns the last export or import hook up to h, or nil. h may be nil.
func (h *egressHook) beforeDeliver() *egressHook {
	if h.isDeliver() {
		return h.previous
	}
	return h
}

// runsForPublished reports whether h, or a hook before it, runs for each message that is published on the subject.
func (h *egressHook) runsForPublished() bool {
	return !h.resolved || h.previous != nil && h.previous.runsForPublished()
}

// equal reports whether two hooks of different entries for one subject have the same results. Both may be nil.
func (h *egressHook) equal(other *egressHook) bool {
	if h == nil || other == nil {
		return h == other
	}
	sameSubjects := bytes.Equal(h.name, other.name) && bytes.Equal(h.local, other.local) &&
		bytes.Equal(h.exported, other.exported) && h.boundary == other.boundary
	sameStages := h.chain.class == other.chain.class && h.firstStage == other.firstStage && h.resolved == other.resolved
	return sameSubjects && sameStages && h.previous.equal(other.previous) && h.shared.equal(other.shared)
}

// egressHookID identifies a hook within its entry.
type egressHookID struct {
	chain       chainID
	previous    *egressHook
	name, local string
	firstStage  int
	resolved    bool
}

// boundary translates subjects between the account of a hook and that of the previous one. The zero value changes
// nothing.
type boundary struct {
	rewriting  *exchange.Rewriting
	toExporter bool
}

// translate returns the subject on the other side, or nil if the import does not cover name.
func (b *boundary) translate(name []byte) []byte {
	switch {
	case b.rewriting == nil:
		return name
	case b.toExporter && subject.Matches(b.rewriting.Local, name):
		return b.rewriting.AppendRemote(nil, name)
	case !b.toExporter && subject.Matches(b.rewriting.Remote, name):
		return b.rewriting.AppendLocal(nil, name)
	}
	return nil
}

// startAt makes messages enter the hook at a stage, under the subject that they have by then.
func (h *egressHook) startAt(stage int, name []byte) {
	h.firstStage, h.renamed, h.name = stage, !bytes.Equal(name, h.name), name
}

// addHook adds h to the entry, or returns an equal hook that it already has.
func (e *matchEntry) addHook(h egressHook) *egressHook {
	id := egressHookID{h.chain.class, h.previous, string(h.name), string(h.local), h.firstStage, h.resolved}
	if existing := e.hookIDs[id]; existing != nil {
		return existing
	}
	if e.hookIDs == nil {
		e.hookIDs = make(map[egressHookID]*egressHook)
	}
	if h.shared != nil {
		h.depth = h.shared.depth + 1
	} else if h.previous != nil {
		h.depth = h.previous.depth + 1
	}
	h.index = len(e.hooks)
	e.hookIDs[id] = &h
	e.hooks = append(e.hooks, &h)
	e.hooked = e.hooked || !h.resolved
	return &h
}

// addAccountHook adds the import or export hook of an account, in which messages have the subject name. It returns
// nil if that would be the first hook and has no stages.
func (eb *entryBuilder) addAccountHook(
	e *matchEntry, hook transform.Hooks, a *Account, previous *egressHook, name []byte, b boundary,
) *egressHook {
	at := pipeline.HookPoint{Hook: hook, Account: a.name, Connection: eb.from.connType}
	chain := eb.egress.chainAt(chainID{HookPoint: at, toBucket: a.importsKey(name, 0)})
	h := egressHook{chain: chain, previous: previous, name: name, local: name, boundary: b}
	if previous == nil && chain.Empty() {
		return nil
	}
	if hook == transform.OnImport && eb.batch.pipeline.EscapesByImport(hook, a.name, e.subject, name) {
		h.exported = e.subject
	} else if h.isFirst() {
		from, resolved, done := chain.Resolve(eb.from.dispatcher.ctx, name)
		h.resolved = done && bytes.Equal(resolved, name)
		h.startAt(from, resolved)
	}
	return e.addHook(h)
}

// addServiceHooks adds the hooks between the importing account a and a service.
func (eb *entryBuilder) addServiceHooks(e *matchEntry, r *serviceRoute, a *Account) {
	first := eb.addAccountHook(e, transform.OnImport, a, nil, e.subject, boundary{})
	r.hook = eb.addAccountHook(e, transform.OnExport, r.service.exporter, first, r.entry.subject,
		boundary{rewriting: r.service.Rewriting, toExporter: true})
}

// exportedTo returns the subject that the messages for d have in the exporting account, or nil if d does not import.
func (eb *entryBuilder) exportedTo(e *matchEntry, d *destination) []byte {
	switch {
	case eb.from.sendsFor == forBacklog:
		return eb.exported
	case d.shadow != nil:
		return e.subject
	}
	return nil
}

// addSubscriberHooks adds the hooks before d, whose account knows the subject as name.
func (eb *entryBuilder) addSubscriberHooks(e *matchEntry, d *destination, name []byte) {
	exported := eb.exportedTo(e, d)
	escapes := exported != nil &&
		eb.batch.pipeline.EscapesByImport(transform.OnDeliver, d.sub.account.name, exported, name)
	d.marksCopies = escapes && d.sub.target.bundles != nil
	if d.shadow != nil {
		stream := d.shadow.shadowOf.stream
		first := eb.addAccountHook(e, transform.OnExport, stream.exporter, nil, e.subject, boundary{})
		d.hook = eb.addAccountHook(e, transform.OnImport, d.sub.account, first, name,
			boundary{rewriting: stream.Rewriting})
	}
	transforms := verdict.Decide(verdict.Published, d.sub.target.receiver(), 0) == verdict.Transform
	if !transforms || d.deferred || len(eb.batch.pipeline.At(transform.OnDeliver)) == 0 {
		return
	}
	at := d.hookPoint()
	d.isUnderMask = eb.batch.pipeline.HasMask(at)
	clients := eb.egress.clientsOf(at.Account)
	if !clients.ReadSubscriber(at.Connection) {
		at.Subscriber = ""
	}
	h := egressHook{chain: eb.egress.chainAt(chainID{HookPoint: at}), previous: d.hook, name: name, local: name}
	h.name = runner.PresentedSubject(eb.batch.transformContext(), h.chain.Chain, name)
	link := d.sub.target.leafLink()
	d.passesLive = link != nil && link.passesLive(eb.batch.pipeline, h.name)
	switch {
	case escapes:
		h.exported = exported
	case !h.isFirst():
	case d.passesLive:
		h.resolved = true
	default:
		from, resolved, done := h.chain.Resolve(eb.batch.transformContext(), h.name)
		if h.resolved = done; !done {
			h.startAt(from, resolved)
		} else if link == nil && !bytes.Equal(resolved, name) { // the other side finds its receivers by the subject
			d.name = resolved
		}
	}
	if clients.NeedSharedRun() {
		shared := h
		at.Subscriber = ""
		shared.chain = eb.egress.chainAt(chainID{HookPoint: at, shared: true})
		h.shared = e.addHook(shared)
	}
	d.hook = e.addHook(h)
}

// hooksApplyToStored reports whether the entry's hooks must run for a stored message, which may be a copy.
func (e *matchEntry) hooksApplyToStored(from *profile, stored, block []byte) bool {
	applies := func(name []byte) bool { return e.hooksApplyTo(from, name) }
	return applies(stored) || slices.ContainsFunc(origin.Of(stored, block), applies)
}

// hooksApplyTo reports whether the entry's hooks must run for a message that they select by the given subject.
func (e *matchEntry) hooksApplyTo(from *profile, stored []byte) bool {
	for _, h := range e.hooks {
		if h.chain.IsShared() { // the hook that continues it has the same stages
			continue
		}
		if !h.isFirst() || h.exported != nil {
			return true
		}
		if _, resolved, done := h.chain.Resolve(from.dispatcher.ctx, stored); !done || !bytes.Equal(resolved, stored) {
			return true
		}
	}
	return false
}
