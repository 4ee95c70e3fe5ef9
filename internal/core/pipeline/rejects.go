package pipeline

import "github.com/trellismq/trellis/internal/base/header"

// RejectedByHeader names the transform in the copy of a message that it has rejected, and in a message that it has
// published. A message with this mark causes neither a copy nor a publication, so that those cannot loop.
const RejectedByHeader = "Trellis-Transform"

// IsRejectCopy reports whether a header block is that of the copy of a rejected message.
func IsRejectCopy(block []byte) bool { return len(block) > 0 && header.Has(block, RejectedByHeader) }

// KeepRejectMark returns a transform's new header block, with the mark of the old one if the transform has removed it.
func KeepRejectMark(old, changed []byte) []byte {
	name, marked := header.Lookup(old, RejectedByHeader)
	if !marked || IsRejectCopy(changed) {
		return changed
	}
	return header.AppendSet(nil, changed, RejectedByHeader, name)
}
