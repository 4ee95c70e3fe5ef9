package pipeline

// DropKind says whether a stream's publisher gets an answer for a dropped message.
type DropKind uint8

// The kinds. If the parts of a message are dropped in several ways, the latest kind in this list applies.
const (
	NotDropped   DropKind = iota
	AnsweredDrop          // by the verdict of a transform with on_drop: ack
	SilentDrop            // by the verdict of any other transform
	FailureDrop           // by on_error: drop; a retry may succeed, so it is never answered
)

// Drop records how a message, or parts of it, were dropped.
type Drop struct {
	Kind DropKind
	By   *Stage // nil for NotDropped
}

// Merge adds the drop of another part of the message.
func (d *Drop) Merge(other Drop) {
	if other.Kind > d.Kind {
		*d = other
	}
}

// VerdictDrop returns the kind of the drops that the transform itself decides.
func (s *Stage) VerdictDrop() DropKind {
	if s.AcksDrops {
		return AnsweredDrop
	}
	return SilentDrop
}
