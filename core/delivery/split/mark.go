package split

import (
	"bytes"
	"fmt"
	"strconv"
)

// markSuffix ends a marked queue list. No other list of three or more names repeats its last.
const markSuffix = " $ $"

// MaxMarkSize is the most that a mark adds to a queue list, in bytes.
const MaxMarkSize = len(" 0123456789abcdef.ffffffff" + markSuffix)

// Aborted is the Mark.Parts of a message that no stream may store.
const Aborted = 1<<32 - 1

// Mark says that a frame between servers belongs to a split message.
type Mark struct {
	// ID identifies the message on its connection. It is 0 in a frame that returns an outcome.
	ID uint64
	// Parts is 0 in a part. In the frame that ends the message, it is the number of parts that should have arrived.
	// That frame is not delivered, and its reply subject, if any, asks for the outcome.
	Parts uint32
}

// Append appends the mark to a queue list, which may be empty.
func (m Mark) Append(queues []byte) []byte {
	if len(queues) > 0 {
		queues = append(queues, ' ')
	}
	return fmt.Appendf(queues, "%x.%x%s", m.ID, m.Parts, markSuffix)
}

// CutMark returns the mark of a queue list, and the list without it.
func CutMark(queues []byte) (m Mark, rest []byte, found bool) {
	rest, found = bytes.CutSuffix(queues, []byte(markSuffix))
	if !found {
		return m, queues, false
	}
	space := bytes.LastIndexByte(rest, ' ')
	idText, partsText, _ := bytes.Cut(rest[space+1:], []byte{'.'})
	id, idErr := strconv.ParseUint(string(idText), 16, 64)
	parts, partsErr := strconv.ParseUint(string(partsText), 16, 32)
	if idErr != nil || partsErr != nil {
		return m, queues, false
	}
	return Mark{ID: id, Parts: uint32(parts)}, rest[:max(space, 0)], true
}
