package rights

import (
	"bytes"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
)

// HiddenField is in a request for a snapshot, or in a get whose response a stream stores. Its value has the patterns of
// the stored subjects that deny lists keep from the requester, separated by spaces. Each server adds to it, so a client
// gains nothing by writing one.
const HiddenField = "Trellis-Hidden"

// LeafField is in a request for a consumer that a hub has got from a leaf node, if it asks for a forward. Its value
// is the type of that connection.
const LeafField = "Trellis-From-Leaf"

// IsSnapshotRequest reports whether a subject is that of a request for a snapshot, under any prefix.
func IsSnapshotRequest(name []byte) bool { return bytes.Contains(name, []byte("STREAM.SNAPSHOT.")) }

// ReadHidden returns the patterns in a header block. A malformed value hides everything.
func ReadHidden(block []byte) []string {
	patterns := strings.FieldsFunc(string(header.Get(block, HiddenField)), func(r rune) bool { return r == ' ' })
	if slices.ContainsFunc(patterns, func(pattern string) bool { return !subject.ValidSubscription(pattern) }) {
		return []string{">"}
	}
	return patterns
}

// AddHidden returns a copy of a request's header block with further patterns. If they do not fit, it hides everything.
// maxPayload is the limit for header and body, negative for none.
func AddHidden(block, body []byte, patterns []string, maxPayload int64) []byte {
	value := strings.Join(append(ReadHidden(block), patterns...), " ")
	size := len(block) + len(body) + len(HiddenField) + header.SetOverhead + len(value)
	if maxPayload >= 0 && int64(size) > maxPayload {
		value = ">"
	}
	return header.AppendSet(nil, block, HiddenField, []byte(value))
}
