package mirror

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// beforeAll is the time of a mirror's position if it has skipped sequences, and has not copied a message yet.
const beforeAll = 1

// position is the place of a message in the upstream, or how far the upstream has been copied.
type position struct {
	seq  uint64
	time int64 // the highest upstream timestamp up to seq, Unix ns; 0 if unknown
}

func (p position) hasTime() bool { return p.seq > 0 && p.time > 0 }

// reusedBy reports whether a message has a sequence up to p, although it is later than all that were copied.
func (p position) reusedBy(message position) bool {
	return message.seq <= p.seq && p.hasTime() && message.time > p.time
}

// advance returns the position after a message was copied. It goes back with an upstream that uses sequences again.
func (p position) advance(message position) position {
	if p.reusedBy(message) {
		return message
	}
	return position{max(p.seq, message.seq), max(p.time, message.time)}
}

// reportRewind logs that a source follows its upstream to an earlier sequence.
func (w *worker) reportRewind(from, message position) {
	if w.rejection.Load() == nil { // otherwise this is a retry
		w.env.Log.Warn("The upstream uses sequences again, so the source continues with its first new message",
			"upstream", w.upstream.Name, "sequence", message.seq, "previous", from.seq)
	}
}

// conflicts reports whether a mirror should have a message, and cannot store it because it has passed the sequence.
func (w *worker) conflicts(from, message position) bool {
	if !from.reusedBy(message) || w.stream.Config().Sealed {
		return false
	}
	u := w.upstream
	if message.seq < u.StartSeq || u.StartTime != nil && message.time < u.StartTime.UnixNano() {
		return false
	}
	// A mirror that has lost its last messages knows only the time of an earlier one.
	contains := func(r storage.Range) bool { return r.First <= message.seq && from.seq <= r.Last }
	return !slices.ContainsFunc(w.stream.Engine().Lost().Ranges, contains)
}

// reportConflict records why a mirror stops at a message, and returns the reason that ends the session.
func (w *worker) reportConflict(from, message position) error {
	text := fmt.Sprintf("the upstream %[1]s was restored or recreated: it has new messages from sequence %[2]d on, "+
		"but the mirror is at %[3]d. To keep all messages, move the value of mirror into sources in this stream's "+
		"configuration, with opt_start_seq %[2]d. To keep only the upstream's, delete this stream and create it again",
		w.upstream.Name, message.seq, from.seq)
	if w.durable.Load() {
		text += ". If the upstream has interest retention, first add a consumer there that retains the new messages"
	}
	reason := w.setupError(text)
	previous := w.conflict.Swap(reason)
	if previous == nil {
		w.env.Log.Error("Mirroring has stopped because the upstream uses sequences again", "error", reason)
	}
	return errConflict
}

// clearConflict records that the upstream has no message in the way any more.
func (w *worker) clearConflict() {
	if w.conflict.Load() == nil {
		return
	}
	w.conflict.Store(nil)
	w.env.Log.Warn("Mirroring continues without the messages that it could not store: the upstream has removed them",
		"upstream", w.upstream.Name)
}
