package engine

import (
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/dedup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/epochs"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/metalog"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/timeline"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
	"github.com/trellismq/trellis/sdk/storage"
)

// contents is the memory state of a stream, apart from its consumers. It includes uncommitted changes, and is replaced
// as a whole when the stream is loaded from its store.
type contents struct {
	settings    Settings
	config      []byte // the frontend's
	revision    uint64 // of the stream's document
	destination string // the store that the stream must move to; empty: none

	state         State
	timeline      timeline.Timeline
	index         *index.Index
	lastID        []byte // message ID of the last message; empty if it had none
	duplicates    *dedup.Window
	deadlines     *ttl.Deadlines
	sourceOffsets sourceOffsets

	declaredLost    seqset.Set // as in the stream's document
	unindexed       seqset.Set // see unindexed.go
	truncationDue   bool       // keptFrom has risen, though perhaps not the first sequence
	undeclaredDrops seqset.Set // dropped messages that may have been the last of their subject
	pendingPurges   []pendingPurge
	rescuedTo       uint64 // see Replica.markRescued
	documentDue     bool   // the next write batch must save the stream's document

	epochs    epochs.List
	ownsEpoch bool // the last one is this writer's

	metadata    metadataLog
	checkpoints checkpointer
}

func newContents(s *Stream) contents {
	return contents{
		state: State{First: 1}, index: index.New(s.engine.indexCache), duplicates: dedup.NewWindow(s.id),
		deadlines: ttl.New(), sourceOffsets: make(sourceOffsets), checkpoints: checkpointer{stream: s},
		timeline: timeline.Timeline{Reached: true},
	}
}

// addMessage adds a record to the index and the state. It returns the ID and the previous sequence of its subject.
func (c *contents) addMessage(r *storage.Record, size index.Size) (id index.SubjectID, previous uint64) {
	id, previous = c.index.Add(r.Seq, r.Subject, size)
	if c.state.Messages == 0 {
		c.state.First = r.Seq
	}
	c.state.Last, c.state.LastTime = r.Seq, r.Time
	c.updateTotals()
	c.checkpoints.log.Appended(size.Bytes())
	return id, previous
}

// updateTotals copies the index's totals to the state.
func (c *contents) updateTotals() {
	t, set := c.index.Totals(), &c.settings
	c.state.Messages, c.state.Subjects = t.Messages, uint64(c.index.NumSubjects())
	c.state.Bytes = t.Bytes + t.Messages*uint64(set.Overhead) + t.Headers*uint64(set.HeaderOverhead)
}

// updateAfterRemoval updates the state after messages have left the index.
func (c *contents) updateAfterRemoval() {
	if c.updateTotals(); c.state.Messages == 0 {
		c.state.First = c.state.Last + 1
	} else {
		c.state.First = max(c.state.First, c.index.Next(0, nil)) // 0 if the index has failed
	}
}

// removeMessage removes a message from the index and the state, and reports whether it existed.
func (c *contents) removeMessage(seq uint64) bool {
	_, ok := c.index.Remove(seq)
	if !ok {
		return false
	}
	c.deadlines.Removed(seq)
	if seq > c.state.First { // finding the first message may need a page
		c.updateTotals()
	} else {
		c.updateAfterRemoval()
	}
	return true
}

// removeBefore removes all messages below end from the index and the state. The next write batch truncates the message
// log, because the first sequence has changed.
func (c *contents) removeBefore(end uint64) {
	c.index.RemoveBefore(end)
	if c.updateAfterRemoval(); c.state.Messages == 0 {
		c.deadlines = ttl.New()
	} else {
		c.deadlines.RemovedBefore(end)
	}
	c.removeUnindexedBefore(end)
}

// skipSequence advances the last sequence and its time, in Unix nanoseconds, without storing a message.
func (c *contents) skipSequence(seq uint64, at int64) {
	c.state.Last, c.state.LastTime = seq, at
	if c.state.Messages == 0 {
		c.state.First = seq + 1
	}
}

// nextTime returns the time for a new message. Times increase strictly, also within a burst and after the clock was
// set back, so that a time identifies one message.
func (c *contents) nextTime(now timeline.Instant) int64 {
	stamp, changed := c.timeline.Next(now, c.state.LastTime)
	c.documentDue = c.documentDue || changed
	return stamp
}

// adoptTime is nextTime for a message that brings its time.
func (c *contents) adoptTime(now timeline.Instant, stamp int64) {
	changed := c.timeline.Adopt(now, c.state.LastTime, stamp)
	c.documentDue = c.documentDue || changed
}

// windowStart returns the stream time up to which message IDs have expired for a message with a timestamp.
func (c *contents) windowStart(stamp int64) int64 {
	return c.timeline.TimeOf(stamp) - int64(c.settings.Duplicates)
}

// lastMatching returns the last sequence whose subject matches a pattern, or 0.
func (c *contents) lastMatching(pattern []byte) uint64 {
	if !subject.HasWildcard(pattern) {
		return c.index.LastOf(pattern)
	}
	f := c.index.NewFilter(string(pattern))
	defer f.Release()
	return c.index.Previous(c.state.Last, f)
}

// The metadata log is replaced by a snapshot when it has reached both of these.
const (
	minMetadataBytes      = 1 << 20
	metadataAmplification = 4 // times the size of the previous snapshot
)

// metadataLog tracks the stream's metadata log. See package metalog.
type metadataLog struct {
	lastRecord    uint64
	lastMessage   uint64 // sequence in the newest LastMessage entry
	bytes         int    // size of the log
	snapshotBytes int    // its size right after the last snapshot

	// The snapshot in parts that the log ends with, while it is read or followed:
	partBytes   int
	partsRepeat bool // other records precede it
}

func (l *metadataLog) needsSnapshot() bool {
	return l.bytes >= max(minMetadataBytes, metadataAmplification*l.snapshotBytes)
}

// maxMetadataEntryBytes is an upper estimate for the entry of a message ID or a deadline.
const maxMetadataEntryBytes = 32

// metadataMostlyObsolete reports whether a snapshot would at least halve the metadata log, if the message IDs up to a
// time were left out.
func (c *contents) metadataMostlyObsolete(upTo int64) bool {
	if c.metadata.bytes <= trimmedLogBytes {
		return false
	}
	entries := c.duplicates.CountAfter(upTo) + min(c.deadlines.Len(), int(c.state.Messages))
	live := entries*maxMetadataEntryBytes + len(c.lastID)
	for _, o := range c.sourceOffsets {
		live += 2*(maxMetadataEntryBytes+len(o.Name)) + len(o.Identity) // its time has an entry too
	}
	return c.metadata.bytes > 2*live
}

// logLastMessage records the last message if the message log does not suffice: the message has an ID, or is not there.
func (c *contents) logLastMessage(out *metalog.Encoder) {
	if last := c.state.Last; c.metadata.lastMessage != last && (len(c.lastID) > 0 || !c.index.Contains(last)) {
		out.LastMessage(last, c.state.LastTime, c.lastID)
		c.metadata.lastMessage = last
	}
}

// snapshotMetadata replaces the entries in out with all metadata that is still live. If upTo is not 0, the message
// IDs up to that time expire first.
func (c *contents) snapshotMetadata(out *metalog.Encoder, upTo int64) {
	out.Reset()
	if upTo != 0 {
		c.duplicates.Expire(upTo)
		out.ExpireIDs(upTo)
	}
	c.duplicates.Expire(c.windowStart(c.state.LastTime))
	for id := range c.duplicates.All() {
		out.MessageID(id)
		out.SplitIfFull()
	}
	for deadline := range c.deadlines.All(c.index) {
		out.Deadline(deadline)
		out.SplitIfFull()
	}
	c.sourceOffsets.log(out, c.sourceOffsets.names())
	out.LastMessage(c.state.Last, c.state.LastTime, c.lastID)
	c.metadata.lastMessage, c.metadata.bytes, c.metadata.snapshotBytes = c.state.Last, out.Len(), out.Len()
}

// replayMetadata applies an entry of the metadata log. The index must be complete.
func (c *contents) replayMetadata(e *metalog.Entry) {
	switch e.Kind {
	case metalog.MessageID:
		c.duplicates.Replay(dedup.Entry{Hash: e.Hash, Seq: e.Seq, Time: e.Time})
	case metalog.ExpireIDs:
		c.duplicates.Expire(e.Time)
	case metalog.Deadline, metalog.NeverExpires:
		if c.index.Contains(e.Seq) {
			c.deadlines.Add(ttl.Deadline{At: e.Time, Seq: e.Seq})
		}
	case metalog.SourceOffset:
		c.sourceOffsets.replay(e)
	case metalog.LastMessage:
		if e.Seq >= c.state.Last {
			c.state.Last, c.state.LastTime, c.metadata.lastMessage = e.Seq, e.Time, e.Seq
			c.lastID = append(c.lastID[:0], e.ID...)
		}
	}
}
