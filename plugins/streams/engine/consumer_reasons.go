package engine

import (
	"cmp"
	"strings"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// MaxReason is the number of bytes that a dead letter keeps of a client's reason. Internal use.
	MaxReason = 1024
	// maxStoredReasons bounds the bytes of all reasons, and of their ranges, in a consumer's document.
	maxStoredReasons, storedRangeSize = 64 << 10, 32
	// See owesReasonsLocked.
	smallSnapshot, snapshotsPerGrowth = 32 << 10, 64
)

// terminationReasons has the reasons of the terminated messages that wait to be stored as dead letters. They are in the
// consumer's document, which every release reads, and not in its acknowledgement state.
type terminationReasons struct {
	bySequences map[string]seqset.Set
	unsaved     bool
}

// add records a reason, unless all would then have more bytes than room.
func (t *terminationReasons) add(seq uint64, reason string, room int) {
	t.remove(seq)
	reason = strings.ToValidUTF8(reason[:min(len(reason), MaxReason)], "")
	if reason == "" || t.size()+len(reason) > room {
		return
	}
	t.put(seq, reason)
	t.unsaved = true
}

func (t *terminationReasons) put(seq uint64, reason string) {
	if t.bySequences == nil {
		t.bySequences = make(map[string]seqset.Set)
	}
	set := t.bySequences[reason]
	set.Add(seqset.One(seq))
	t.bySequences[reason] = set
}

// remove causes no write. The reason of a message that waits no more is ignored.
func (t *terminationReasons) remove(seq uint64) {
	for reason, set := range t.bySequences {
		if !set.Contains(seq) {
			continue
		}
		set.Remove(seqset.One(seq))
		t.bySequences[reason] = set
		if len(set) == 0 {
			delete(t.bySequences, reason)
		}
	}
}

func (t *terminationReasons) size() (bytes int) {
	for reason, set := range t.bySequences {
		bytes += len(reason) + storedRangeSize*len(set)
	}
	return bytes
}

func (t *terminationReasons) of(d ackstate.Delivery) string {
	if d.Phase != ackstate.DeadLetterTerminated {
		return ""
	}
	for reason, set := range t.bySequences {
		if set.Contains(d.Seq) {
			return reason
		}
	}
	return ""
}

// prune removes the reasons of the messages that wait no more.
func (t *terminationReasons) prune(acks *ackstate.State) {
	var kept terminationReasons
	for reason, set := range t.bySequences {
		for _, r := range set {
			for seq := r.First; seq <= r.Last; seq++ {
				if d, ok := acks.Get(seq); ok && d.Phase == ackstate.DeadLetterTerminated {
					kept.put(seq, reason)
				}
			}
		}
	}
	t.bySequences = kept.bySequences
}

// roomForReasonsLocked keeps the document within the store's limit, even if JSON escapes every byte of the reasons.
func (c *Consumer) roomForReasonsLocked() int {
	const longestEscape = 6
	limit := cmp.Or(c.stream.store.limits.Document, storage.MaxDocument)
	return min(maxStoredReasons, (limit/2-2*len(c.config))/longestEscape)
}

// noteTerminatedLocked reports the termination of a message, and keeps the reason for its dead letter.
func (c *Consumer) noteTerminatedLocked(a *Acknowledgement, attempts int) {
	if c.settings.DeadLetters {
		c.reasons.add(a.Seq, a.Reason, c.roomForReasonsLocked())
	}
	c.stream.writer.emitLocked(Event{
		Kind: Terminated, Consumer: c, Seq: a.Seq, Position: a.Position, Attempts: attempts, Reason: a.Reason,
	})
}

// owesReasonsLocked reports whether the document is to be written for new reasons. That needs a snapshot, so with a
// large one they wait until the log has grown by a part of its size.
func (c *Consumer) owesReasonsLocked() bool {
	st := &c.stored
	return c.reasons.unsaved &&
		(st.bytes <= smallSnapshot || c.stream.consumers.log.written-st.offset >= st.bytes/snapshotsPerGrowth)
}
