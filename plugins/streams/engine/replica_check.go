package engine

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

const defaultCheckInterval = 10 * time.Second

// stateChecker detects replicas that have drifted apart. Some time after a change, the leader writes a summary of its
// state to the check document, and each follower compares that with its own. An idle stream writes nothing
// unless a follower returns.
type stateChecker struct {
	stream   *Stream
	interval time.Duration
	whole    func() bool // see ReplicaOptions.Whole
	timer    clock.Timer
	writing  bool // the batch that is being submitted is a check, and calls for no further one
	catchup.Check
}

// summary is the part of a stream's state that is cheap to compare. Its fields are stored as varints.
type summary struct {
	messages, bytes, first, last, lastTime, subjects, revision uint64
	consumers                                                  uint64 // a hash of their positions
}

func (m *summary) fields() [8]*uint64 {
	return [...]*uint64{&m.messages, &m.bytes, &m.first, &m.last, &m.lastTime, &m.subjects, &m.revision, &m.consumers}
}

func (k *stateChecker) summarizeLocked() summary {
	s, st := k.stream, k.stream.state
	m := summary{st.Messages, st.Bytes, st.First, st.Last, uint64(st.LastTime), st.Subjects, s.revision, 0}
	for c := range s.consumers.log.storedLocked {
		delivered, floor := c.acks.Delivered(), c.acks.Floor()
		m.consumers += uint64(catchup.NewHash().Add(c.stored.id, c.stored.revision, delivered.Consumer,
			delivered.Stream, floor.Stream, c.acks.Next(), uint64(c.acks.NumPending())))
	}
	return m
}

// scheduleLocked makes sure that a check follows.
func (k *stateChecker) scheduleLocked() {
	if e := k.stream.engine; !k.writing && !k.timer.Armed() {
		e.wheel.Arm(&k.timer, k.interval, func(time.Time) { e.tasks.Go(k.write) })
	}
}

// RequestCheck makes a leader compare the replicas within the check interval, even if nothing changes.
func (r *Replica) RequestCheck() {
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped == nil {
		r.checker.scheduleLocked()
	}
}

// write submits a check. It runs between requests, when memory matches the batches submitted so far.
func (k *stateChecker) write() {
	s := k.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped != nil {
		return
	}
	s.consumers.log.markPostponedDirtyLocked()
	var value []byte
	m := k.summarizeLocked()
	for _, field := range m.fields() {
		value = binary.AppendUvarint(value, *field)
	}
	if len(s.unindexed) > 0 { // the others may count those messages
		value = nil
	}
	k.putLocked(s.writer.batchLocked(), value)
	k.writing = true
	s.writer.submitLocked()
	k.writing = false
}

// countErasureLocked records that a batch erases messages, so that a replica which misses it erases when it catches up.
func (k *stateChecker) countErasureLocked(wb *writeBatch) {
	k.Erasures++
	k.putLocked(wb, nil)
}

// putLocked adds the check document to a batch. The encoded summary may be empty.
func (k *stateChecker) putLocked(wb *writeBatch, summary []byte) {
	k.Revision++
	wb.addOps(storeio.PutDocument(k.stream.id.CheckKey(), append(k.Value(), summary...), k.Revision))
}

// followLocked compares the state with the leader's, after the batch with the check has been applied.
func (k *stateChecker) followLocked(d *storage.Document) error {
	check, encoded, err := catchup.DecodeCheck(d)
	if err != nil {
		return fmt.Errorf("check document: %w", err)
	}
	// A replica that was copied from a later state may lack messages of this one. Any other that knows a later check
	// has it from another history.
	if check.Revision <= k.Revision && (k.whole == nil || !k.whole()) {
		return nil
	}
	k.Check = check
	if len(encoded) == 0 || len(k.stream.unindexed) > 0 {
		return nil
	}
	in := varint.NewReader(encoded)
	var want summary
	for _, field := range want.fields() {
		*field = in.Uint()
	}
	if got := k.summarizeLocked(); got != want {
		return fmt.Errorf("its state %+v differs from the leader's %+v", got, want)
	}
	return nil
}
