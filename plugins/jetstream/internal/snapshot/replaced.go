package snapshot

import (
	"context"
	"errors"
	"math"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// In a bucket, a new value removes the old one, which the archive may not have yet. The archive would then lack the
// key, or have an outdated value of it. So a snapshot counts the messages of each subject at its start. If some of them
// were gone when their turn came, it goes on until it has a newer message of that subject. nats-server and earlier
// releases accept messages beyond the last sequence of an archive's state.

// spareMessages is how many messages an archive may have beyond twice those of its state, before it leaves gaps.
const spareMessages = 1 << 16

var errTooBusy = errors.New("the stream changes faster than the backup is read: use `trellis store backup`")

// CountSubjects returns the number of messages of each subject, or nil if no message of the stream replaces another.
func CountSubjects(stream *engine.Stream, c *api.StreamConfig) map[string]uint64 {
	if c.MaxPerSubject <= 0 && !c.AllowRollup || c.Sealed {
		return nil
	}
	counts := make(map[string]uint64)
	stream.Subjects(">", func(name []byte, count uint64) bool {
		counts[string(name)] = count
		return true
	})
	return counts
}

// noteWritten counts a message of the snapshot, and forgets its subject once that is complete.
func (s *Snapshot) noteWritten(subject []byte) {
	if left := s.Subjects[string(subject)]; left > 1 {
		s.Subjects[string(subject)] = left - 1
	} else {
		delete(s.Subjects, string(subject))
	}
}

// writeReplacements writes later messages, until each incomplete subject has had one.
//
// It writes those of the other subjects too, so that the restored stream has no gaps. But new subjects may arrive
// faster than the client reads, and a busy key would then never be reached. So at some point it leaves the others out.
func (s *Snapshot) writeReplacements(ctx context.Context, out *messageWriter) error {
	room := s.State.Messages + spareMessages
	wanted := func(subject []byte) bool {
		_, isIncomplete := s.Subjects[string(subject)]
		switch {
		case isIncomplete:
			delete(s.Subjects, string(subject))
			return true
		case len(s.Subjects) == 0, room == 0:
			return false
		}
		room--
		return true
	}
	for last := uint64(0); ; {
		if out.next > last {
			last = s.lastReplacement(out.next)
		}
		if len(s.Subjects) == 0 {
			return nil
		}
		more, err := out.writePage(ctx, math.MaxUint64, wanted)
		if room == 0 && len(s.Config.Origins()) > 0 { // a restored mirror or source would never copy the messages in a gap
			return errTooBusy
		}
		if !more || err != nil {
			return err
		}
	}
}

// lastReplacement returns the highest sequence of the incomplete subjects. It forgets those without a message from the
// sequence next on, whose messages were removed and not replaced.
func (s *Snapshot) lastReplacement(next uint64) (last uint64) {
	for subject := range s.Subjects {
		seq := s.Stream.LastOf([]byte(subject))
		if seq < next {
			delete(s.Subjects, subject)
		}
		last = max(last, seq)
	}
	return last
}
