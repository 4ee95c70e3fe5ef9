package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
)

// mayStoreImported reports whether d is behind a stream import, and may be a stream or lead to one.
func (d *destination) mayStoreImported() bool {
	return d.shadow != nil && d.sub.target.kind != KindClient
}

// isOneWay reports whether d may store an imported message, while no import would carry its response back.
func (d *destination) isOneWay(reply []byte) bool {
	if !d.mayStoreImported() {
		return false
	}
	for _, service := range d.sub.account.imports.Load().services {
		if subject.Matches(service.Local, reply) {
			return false
		}
	}
	return !slices.ContainsFunc(d.shadow.account.imports.Load().streams, func(back streamImport) bool {
		return back.exporter == d.sub.account && subject.Matches(back.Local, reply)
	})
}

// crossingOf decides whether a forwarded message or a dead letter goes to the one-way destinations of e.
func (dl *deliverer) crossingOf(e *matchEntry, m *Message) forward.Crossing {
	_, crossing := forward.CutMark(m.Reply)
	if crossing == forward.Unaffected || dl.splitter.current != nil {
		return forward.Unaffected
	}
	oneWay := 0
	for i := range e.plain {
		d := &e.plain[i]
		if d.isOneWay(m.Reply) && (m.audience == peerproto.Everyone || d.belongsTo(m.audience)) {
			oneWay++
		}
	}
	seesAllReceivers := dl.from.sendsForOthers() && m.audience == peerproto.Everyone && !e.hasPeers
	hasOtherReceiver := oneWay < len(e.plain)+len(e.queues)+len(e.services) || e.leaderless
	switch {
	case oneWay == 0:
		return forward.Unaffected
	case seesAllReceivers && !hasOtherReceiver && crossing != forward.First:
		return forward.Futile
	}
	return crossing
}

// reportCrossing responds to the consumer that has sent m.
func (dl *deliverer) reportCrossing(e *matchEntry, m *Message, crossing forward.Crossing) {
	if status := crossing.Status(); status != "" {
		dl.from.dispatcher.respond(e.account(dl.from), m.Reply, header.AppendStatus(nil, status), nil)
	}
}
