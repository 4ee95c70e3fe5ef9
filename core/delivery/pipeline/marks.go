package pipeline

import (
	"bytes"

	"github.com/trellismq/trellis/internal/base/header"
)

// RejectedByHeader names the transform in the copy of a message that it has rejected. It also marks the copy, which is
// never copied again, so that rejections cannot loop.
const RejectedByHeader = "Trellis-Transform"

// IsRejectCopy reports whether a header block is that of the copy of a rejected message.
func IsRejectCopy(block []byte) bool { return len(block) > 0 && header.Has(block, RejectedByHeader) }

// PublishedByHeader names the transform in a message that it has published. What is made of that message inherits the
// mark, and no transform publishes about a marked message, so publications cannot loop.
//
// With the mark, a client could escape an audit on any server that its message reaches, also later from a stream. So
// every server removes it from its clients' messages, whether or not it has transforms itself.
const PublishedByHeader = "Trellis-Published-By"

// IsPublication reports whether a header block has the mark of a publication. It is quick for a block without one.
func IsPublication(block []byte) bool {
	return bytes.Contains(block, []byte(PublishedByHeader)) && header.Has(block, PublishedByHeader)
}

// KeepMarks returns a transform's new header block, with the marks of the old one that the transform has removed.
func KeepMarks(old, changed []byte) []byte {
	for _, mark := range [...]string{RejectedByHeader, PublishedByHeader} {
		name, marked := header.Lookup(old, mark)
		if marked && !header.Has(changed, mark) {
			changed = header.AppendSet(nil, changed, mark, name)
		}
	}
	return changed
}
