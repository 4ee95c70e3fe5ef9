package delivery

import (
	"strings"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/internal/base/header"
)

// A part of the server that acts for a user, such as the console, may need to know whether transforms would change a
// message. That must not depend on whether the user may trace messages, or the server has a system account.

// tracePermit is the right of one connection to trace changes, with the events going to one subject.
type tracePermit struct {
	connection  uint64
	destination string
}

// PermitTrace lets a client send traces of changes to a destination, until revoke is called. It still needs the
// permission to publish the message. See [msgtrace.ChangesHeader].
func (d *Dispatcher) PermitTrace(connection uint64, destination string) (revoke func()) {
	permit := tracePermit{connection, destination}
	d.tracePermits.Store(permit, nil)
	return func() { d.tracePermits.Delete(permit) }
}

// isPermitted reports whether a client's header asks for a trace that PermitTrace allows.
func (tr *tracer) isPermitted(h msgtrace.Headers) bool {
	if tr.from.kind != KindClient || !h.OnlyChanges() {
		return false
	}
	_, found := tr.from.dispatcher.tracePermits.Load(tracePermit{tr.from.own.id, h.Get(msgtrace.DestHeader)})
	return found
}

// leafMayTrace reports whether a leaf node connection may have the events of a trace sent to its destination.
//
// The events of a trace of changes are responses, like a stream's acknowledgement. So the other side needs only the
// rights to publish the message, and to receive on an inbox. As they quote the hop, that must be no text of its choice.
func (tr *tracer) leafMayTrace(t *msgtrace.Trace, published []byte) bool {
	gate, destination := tr.from.leaf.Gate, []byte(t.Destination)
	if gate.MayReceive(destination) {
		return true
	}
	isPlainHop := strings.Trim(t.Hop, "0123456789.") == ""
	needsNoPermission := header.HasPrefix(published, replypath.ImportPrefix, "$JS.ACK.")
	return t.RespondsToInbox() && isPlainHop && !needsNoPermission && gate.MaySend(destination, "")
}
