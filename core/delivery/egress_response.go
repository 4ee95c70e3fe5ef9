package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// An account that imports the JetStream API gets stored messages as the responses to its gets and pull requests. These
// pass the export hook of the responding account, on the server that has the way back to the requester. Other responses
// do not, since they have no subject by which a transform could select them.

// addResponseHook adds that hook to the entry for a reply subject of the account a.
func (eb *entryBuilder) addResponseHook(e *matchEntry, a *Account) {
	if !bytes.HasPrefix(e.subject[len(responsePrefix):], a.replyToken) {
		return
	}
	at := pipeline.HookPoint{Hook: transform.OnExport, Account: a.name, Connection: eb.from.connType}
	chain := eb.egress.chainAt(chainID{HookPoint: at})
	if !chain.Empty() {
		e.responseHook = e.addHook(egressHook{chain: chain, name: e.subject, local: e.subject, resolved: true})
	}
}

// exportResponse is returnResponse for a response that may have passed the hook of e.
func (im *importer) exportResponse(r *responseMapping, e *matchEntry, m *Message) offerResult {
	hasOutputs := m.transformed.outputsOf(e.responseHook) != nil
	if !hasOutputs && !m.expectsAck() {
		return im.returnResponse(r, e, m)
	}
	d := &destination{sub: im.readerOf(r), hook: e.responseHook}
	if !hasOutputs {
		if d.sub.target.shifts.Load() != nil {
			m = im.egress.renumber(d, m)
		}
		return im.returnResponse(r, e, m)
	}
	var result offerResult
	isWithheld := true
	im.egress.eachOutput(d, m, func(next *Message, item *pipeline.Item) {
		if item.Changed&transform.Subject != 0 && m.kind == verdict.ConsumerDelivery {
			next.StoredSubject = im.batch.arena.Copy(item.Subject)
		}
		isWithheld = false
		result = result.merge(im.returnResponse(r, e, next))
	})
	result.accepted = result.accepted || isWithheld
	return result
}

// readerOf returns the subscription under which the deliveries through a mapping are renumbered. Each pull request has
// a mapping of its own, but those of an ordered consumer lead to one subscription.
func (im *importer) readerOf(r *responseMapping) *Subscription {
	for range maxImportDepth {
		next := r.requester.responses.find([]byte(r.reply))
		if next == nil {
			break
		}
		r = next
	}
	var narrowest *Subscription
	for _, sub := range im.builder.match(r.requester, []byte(r.reply)).Plain {
		if narrowest == nil || len(sub.subject) > len(narrowest.subject) {
			narrowest = sub
		}
	}
	if narrowest == nil { // a queue group or a further import, for which the sequence does not matter
		return &Subscription{target: new(Target), account: r.requester, subject: r.reply}
	}
	return narrowest
}
