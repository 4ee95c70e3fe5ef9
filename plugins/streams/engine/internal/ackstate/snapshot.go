package ackstate

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"
)

// Snapshot returns encoded changes that turn any state into this one. They depend only on the state and not on its
// history, so two states are equal if their snapshots are.
func (s *State) Snapshot() []byte {
	s.afterLastAck = 0 // a state restored from the snapshot has none, and later changes must apply to both
	return s.Peek()
}

// Peek is Snapshot for a result that is not written to the log. It leaves the state unchanged.
func (s *State) Peek() []byte { return s.snapshotWith(s.Unacked, nil) }

// snapshotWith encodes the state with entries, which include its own. Those in queued, which is sorted, join the queue.
func (s *State) snapshotWith(entries iter.Seq[Delivery], queued []uint64) []byte {
	var out Changes
	out.put(opReset, s.delivered.Consumer, s.delivered.Stream)
	if skipped := s.next - s.delivered.Stream - 1; skipped > 0 {
		out.put(opSkip, skipped)
	}
	if s.selectedTo >= s.next && !s.OmitSelection {
		last := s.next - 1
		for _, seq := range s.SelectedFrom(s.next) {
			out.put(opSelect, seq-last)
			last = seq
		}
		out.put(opSelectTo, s.selectedTo-s.next+1)
	}
	if s.skipped.Messages > 0 {
		out.put(opCountSkipped, s.skipped.Messages, s.skipped.Failures)
	}
	oldest := s.now
	for d := range s.Unacked {
		oldest = min(oldest, d.Time)
	}
	out.put(opClock, uint64(oldest))
	s.snapshotEntries(&out, entries, oldest)
	s.snapshotPhases(&out, queued, oldest)
	if s.now > oldest {
		out.put(opClock, uint64(s.now-oldest))
	}
	return out.Bytes()
}

// snapshotEntries restores every entry as AwaitingAck, run-length encoded. Times are relative to clock.
func (s *State) snapshotEntries(out *Changes, entries iter.Seq[Delivery], clock int64) {
	var previous Delivery
	for d := range entries {
		if previous.Seq != 0 && d.Seq == previous.Seq+1 && d.ConsumerSeq == previous.ConsumerSeq+1 &&
			d.Time == previous.Time && d.Attempts == previous.Attempts && !out.runIsFull() {
			out.put(opRestoreNext, 1)
		} else {
			consumerBack := s.delivered.Consumer - d.ConsumerSeq
			out.put(opRestore, d.Seq-previous.Seq, consumerBack, uint64(d.Time-clock), uint64(d.Attempts))
		}
		previous = d
	}
}

// runIsFull reports whether the last change restores the maximum number of entries.
func (c *Changes) runIsFull() bool { return c.last.op == opRestoreNext && c.last.args[0] == maxRun }

// snapshotPhases moves the restored entries to their phases. Times are relative to clock.
func (s *State) snapshotPhases(out *Changes, queued []uint64, clock int64) {
	for at := s.first; at != 0; at = s.at(at).higher {
		switch e := s.at(at); e.Phase {
		case Delayed:
			out.put(opDelay, s.back(e.Seq), uint64(s.delayed.due(at)-clock))
		case Held:
			out.put(opHold, s.back(e.Seq))
		case Exhausted:
			if _, found := slices.BinarySearch(queued, e.Seq); !found {
				out.put(opExhaust, s.back(e.Seq))
			}
		case DeadLetterExhausted, DeadLetterTerminated:
			out.put(opDeadLetter, s.back(e.Seq), uint64(e.Phase-DeadLetterExhausted))
		}
	}
	for _, seq := range queued {
		out.put(opQueue, s.back(seq))
	}
	for seq := range s.Queue {
		out.put(opQueue, s.back(seq))
	}
}

// Restore replaces the state with one from a backup. It ignores deliveries that are inconsistent with the position.
// Without dead letters in the policy, those that wait to become one count as exhausted. It reorders unacked.
func (s *State) Restore(at Position, unacked []Delivery) {
	s.do(opReset, at.Consumer, at.Stream)
	if s.policy.Mode == AckNone {
		return
	}
	unacked = slices.DeleteFunc(unacked, func(d Delivery) bool {
		return d.Seq > at.Stream || d.ConsumerSeq == 0 || d.ConsumerSeq > at.Consumer
	})
	slices.SortStableFunc(unacked, func(a, b Delivery) int { return cmp.Compare(a.Seq, b.Seq) })
	unacked = slices.CompactFunc(unacked, func(a, b Delivery) bool { return a.Seq == b.Seq })
	previous := uint64(0)
	for _, d := range unacked {
		s.do(opRestore, d.Seq-previous, at.Consumer-d.ConsumerSeq, uint64(max(0, d.Time)), uint64(d.Attempts))
		previous = d.Seq
	}
	for _, d := range unacked {
		switch {
		case d.Phase == Held:
			s.Hold(d.Seq)
		case d.DeadLetterPending() && s.policy.DeadLetters:
			s.do(opDeadLetter, s.back(d.Seq), uint64(d.Phase-DeadLetterExhausted))
		case !d.Pending():
			s.Exhaust(d.Seq)
		}
	}
}

// RestoreQueue queues restored messages for redelivery, in the given order. It leaves out those that await no
// acknowledgement, and those at the delivery limit, which are exhausted when their ack wait ends.
func (s *State) RestoreQueue(seqs []uint64) {
	for _, seq := range seqs {
		if at := s.find(seq); at != 0 && s.at(at).Phase == AwaitingAck && !s.atLimit(s.at(at)) {
			s.Retry(seq)
		}
	}
}

// RestoreDelay puts a restored message off as if its ack wait began after some time. It is the inverse of WaitStart,
// and leaves out a message that awaits no acknowledgement.
func (s *State) RestoreDelay(seq uint64, untilWait time.Duration) {
	at := s.find(seq)
	if at == 0 || s.at(at).Phase != AwaitingAck {
		return
	}
	wait := s.ackWaitOf(s.at(at).Delivery)
	s.Nak(seq, s.delivered.Consumer, wait+min(untilWait, math.MaxInt64-wait), s.now)
}

// restore inserts an entry in AwaitingAck above all others. See opRestore for the arguments.
func (m *machine) restore(distance, consumerBack, sinceNow, attempts uint64) bool {
	highest := uint64(0)
	if m.last != 0 {
		highest = m.at(m.last).Seq
	}
	if distance == 0 || distance > m.delivered.Stream-highest || consumerBack >= m.delivered.Consumer ||
		sinceNow > uint64(math.MaxInt64-m.now) || attempts > math.MaxUint32 {
		return false
	}
	m.addPending(Delivery{
		Seq: highest + distance, ConsumerSeq: m.delivered.Consumer - consumerBack,
		Time: m.now + int64(sinceNow), Attempts: uint32(attempts),
	})
	m.unsorted = true
	return true
}

func (m *machine) restoreNext(count uint64) bool {
	if m.last == 0 || count > maxRun || count > m.delivered.Stream-m.at(m.last).Seq {
		return false
	}
	d := m.at(m.last).Delivery
	for range count {
		d.Seq++
		d.ConsumerSeq++
		m.addPending(d)
		m.unsorted = true
	}
	return true
}
