package batch

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// A service import replaces the reply subject, which holds the parameters of a fast batch. Trellis keeps them at the
// end of the new subject. nats-server puts the old subject into the request info, so a message that has passed one of
// its imports has two: one to respond on, and one to parse.

// replySeparator stands between the two. No subject contains it.
const replySeparator = " "

// importedPrefix begins the reply subjects that an import makes.
const importedPrefix = "_R_."

// JoinImportedReply returns reply, followed by the publisher's own reply subject if the header block has one of a fast
// batch. The result must pass [ResponseSubject] before a response is sent.
func JoinImportedReply(reply, block []byte) []byte {
	if !header.HasPrefix(reply, importedPrefix) || IsFast(reply) {
		return reply
	}
	value := header.Get(block, wire.HeaderRequestInfo)
	if !bytes.Contains(value, []byte(fastSuffix)) {
		return reply
	}
	var info struct{ Reply string }
	err := json.Unmarshal(value, &info)
	if err != nil || !IsFast([]byte(info.Reply)) {
		return reply
	}
	return slices.Concat(reply, []byte(replySeparator), []byte(info.Reply))
}

// ResponseSubject undoes [JoinImportedReply].
func ResponseSubject(reply []byte) []byte {
	if !header.HasPrefix(reply, importedPrefix) {
		return reply
	}
	first, _, _ := bytes.Cut(reply, []byte(replySeparator))
	return first
}
