package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// Only servers write the marks of package jsrights. A marked subject is closed to each source that cannot have a
// server's mark, in whatever way a message gets that subject; see closed.go. The other sources are checked where a mark
// could enter: in the subject as it arrives, and in a mapping or an import.

func isMarked(name []byte) bool { return jsrights.IsMarked(subject.View(name)) }

// isForgedMark reports whether no server can have written the mark in the subject of e.
func (eb *entryBuilder) isForgedMark(e *matchEntry) bool {
	from := eb.from
	switch {
	case e.scope != nil && !e.scope.isMarked: // an import has produced it
		return true
	case eb.publishCheck.isScreened, from.sendsFor == forBacklog, from.sendsFor == forLeaderQueue:
		return false // another source has let the message in
	case from.isPeer() && from.peer.peer.RightMarks:
		return false
	case from.isConnection():
		return !eb.publishCheck.holder().HasRights()
	case from.isService(): // a former leader passes on pull requests and acknowledgements
		return !header.HasPrefix(e.subject, ackPrefix) && !bytes.Contains(e.subject, []byte(".CONSUMER.MSG.NEXT."))
	}
	return true
}

// addsMark reports whether the answer of an account's mappings has a mark that the subject lacks.
func addsMark(name []byte, answer *transform.Answer) bool {
	for i := range answer.Alternatives(0) {
		r := answer.Result(0, i)
		if r.Verdict == transform.Replaced && isMarked(r.Message(0, transform.Message{Subject: name}).Subject) {
			return !isMarked(name)
		}
	}
	return false
}

// evadesMapping reports whether a marked subject misses the mapping of the subject that it stands for, as it does if
// that mapping names the consumer.
func evadesMapping(rules *mapping.Rules, name []byte) bool {
	plain, _ := jsrights.Unmark(subject.View(name))
	wanted, found := rules.Find([]byte(plain)), rules.Find(name)
	return len(wanted) > 0 && (len(found) == 0 || &found[0] != &wanted[0])
}

// importsMark reports whether sub is the shadow of a stream import that would take a marked subject to a service or to
// another server. Requests cross accounts by service imports.
func importsMark(e *matchEntry, sub *Subscription) bool {
	link := sub.shadowOf
	return link != nil && sub.target.kind != KindClient && bytes.IndexByte(e.subject, '/') >= 0 &&
		isMarked(link.stream.AppendLocal(nil, e.subject))
}

// alsoUnmarked reports whether a check passes for a subject, and for the one that it stands for if it is marked.
func alsoUnmarked(name []byte, passes func(name []byte) bool) bool {
	plain, hasMark := jsrights.Unmark(subject.View(name))
	return passes(name) && (!hasMark || passes([]byte(plain)))
}
