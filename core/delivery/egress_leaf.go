package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/transform"
)

// A server cannot tell the readers behind a leaf node connection apart, so the connection counts as one reader, and the
// deliver hook runs before it. These messages are on their way to a stream or a server, and pass as they are:
//
//   - A forward.
//   - What a leaf node publishes to its hub, or delivers to a mirror or source there. The hub's streams would store the
//     results, and the leaf node's own clients would get them transformed for a second time.
//   - The traffic of a protocol, unless a transform names its subject.
//   - The records that a leaf node's MQTT service keeps on its hub.

// passesLive reports whether the deliver hook skips all live messages on a subject for a leaf node connection.
func (l *LeafLink) passesLive(p *pipeline.Pipeline, name []byte) bool {
	if l.Spoke {
		return true
	}
	account := l.Account.name
	names := func(s *pipeline.Stage) bool { return s.SelectsByName(account, name) }
	return reserved.NoDelegation.Covers(name) && !p.AnyStage(transform.OnDeliver, account, names)
}

// passesToLeaf reports whether m crosses the leaf node connection of d without the deliver hook.
func (d *destination) passesToLeaf(m *Message) bool {
	isForward := m.kind == verdict.UserCopy && m.expectsResponse() && origin.IsForward(m.Header())
	isForHubsCopy := m.kind == verdict.ConsumerDelivery && d.sub.target.isHubLink() && isMirrorInbox(d.localSubject(m))
	isForMQTT := mqttcopy.IsInternal(m.Subject) && m.kind.IsStored() && mqttcopy.IsSessionTraffic(m.storedSubject())
	return isForward || isForHubsCopy || isForMQTT || d.passesLive && !m.kind.IsStored()
}

// isHubLink reports whether the target is a leaf node's connection to its hub.
func (t *Target) isHubLink() bool {
	link := t.leafLink()
	return link != nil && link.Spoke
}

// hookFor returns the last hook that m must pass before d, or nil.
func (d *destination) hookFor(m *Message) *egressHook {
	if d.sub.target.peer != nil && d.passesToLeaf(m) {
		return d.hook.beforeDeliver()
	}
	return d.hook
}

// sendOutputsToLeaf sends what the hooks of d have made of m.
func (po *peerOutput) sendOutputsToLeaf(d *destination, m *Message) {
	routed := m.transformed.importedSubjects(d.hook)
	po.egress.eachOutput(d, m, func(next *Message, item *pipeline.Item) {
		renamed := item.Changed&transform.Subject != 0
		var name []byte // by which the other side finds the receivers; nil for that of d
		switch {
		case !d.hook.isDeliver():
			if renamed {
				name = item.Subject
			}
		case m.kind == verdict.ConsumerDelivery:
			if renamed {
				next.StoredSubject = po.egress.batch.arena.Copy(item.Subject)
			}
		case len(routed) > 0:
			name = routed[0]
			routed = routed[1:]
		}
		if po.tracer.onlyTraces() {
			next = next.onlyTracedTo(string(header.Get(m.Header(), msgtrace.DestHeader)), po.tracer.current)
		}
		po.stageForLeafOn(d, name, next)
	})
	report := m.transformed.withheld
	isLastingFailure := report != nil && report.Cause == withheld.Failed && report.Detail == ""
	if isLastingFailure && isMirrorInbox(d.localSubject(m)) && !d.sub.account.takesAcks(m.Reply) {
		po.egress.deliverer.stopCopy(d, m, withheld.FailedField)
	}
}

// importedSubjects has an element for each output of a deliver hook: the subject that an export or import transform has
// given its input, or nil. Unlike those, the deliver hook does not change who receives a message.
func (it *egressItem) importedSubjects(h *egressHook) (subjects [][]byte) {
	inputs := it.outputsOf(h.previous)
	if !h.isDeliver() || inputs == nil || it.message.kind.IsStored() {
		return nil
	}
	outputs := it.outputsOf(h)
	n := outputs.first
	inputs.each(func(input *pipeline.Item) {
		var name []byte
		if input.Changed&transform.Subject != 0 {
			name = bytes.Clone(input.Subject)
		}
		for range outputs.run.Outputs(n) {
			subjects = append(subjects, name)
		}
		n++
	})
	return subjects
}

// stageForLeafOn is stageForLeaf on another subject, unless that is nil.
func (po *peerOutput) stageForLeafOn(d *destination, name []byte, m *Message) {
	switch {
	case name == nil:
		po.stageForLeaf(d, m)
	case m.delegated && isCommand(name): // an import has renamed the output of a transform
		po.feedback.reportRefusedCommand(d.sub.account.name, name)
	default:
		to := *d
		to.count = 0
		to.prefix = peerproto.AppendPrefix(nil, "", name)
		po.stageForLeaf(&to, m)
	}
}
