package engine

import "github.com/trellismq/trellis/plugins/streams/engine/internal/index"

// reservation is the room that the earlier messages of an atomic batch will take.
type reservation struct {
	messages, bytes int64
	freed           int64 // bytes of the messages that they replace, if those count towards a limit
	perSubject      map[string]subjectReservation
}

// subjectReservation is what the earlier messages of an atomic batch do to one subject.
type subjectReservation struct {
	charges      []int64 // of those messages
	replaced     int64   // how many messages they replace: first the stored ones, and then each other
	lastReplaced uint64  // the sequence of the last stored one among those
}

// oldestMessage is the message that the next one of its subject replaces.
type oldestMessage struct {
	seq    uint64 // 0 if it belongs to the atomic batch
	charge int64
}

func (a *appender) countOf(id index.SubjectID) int64 {
	if id == index.NoSubject {
		return 0
	}
	return a.stream.index.CountOf(id)
}

// replaces reports whether a further message would take the place of the oldest one of its subject.
func (a *appender) replaces(id index.SubjectID, reserved subjectReservation) bool {
	limit := a.stream.settings.MaxPerSubject
	return limit > 0 && a.countOf(id)+int64(len(reserved.charges)) >= limit
}

// oldest returns the oldest message of a subject that is not replaced yet. It may load a page of the index.
func (a *appender) oldest(id index.SubjectID, reserved subjectReservation) oldestMessage {
	s := a.stream
	if inBatch := reserved.replaced - a.countOf(id); inBatch >= 0 {
		return oldestMessage{charge: reserved.charges[inBatch]}
	}
	m, _ := s.index.Get(s.index.NextOf(id, reserved.lastReplaced))
	return oldestMessage{m.Seq, s.settings.charge(m.Size)}
}

// addToReservation records that a message of an atomic batch has room.
func (a *appender) addToReservation(r *reservation, subject []byte, charge int64) {
	r.messages++
	r.bytes += charge
	set := &a.stream.settings
	if set.MaxPerSubject <= 0 {
		return
	}
	id, ofSubject := a.stream.index.Lookup(subject), r.perSubject[string(subject)]
	if set.DiscardNew && set.MaxBytes > 0 && a.replaces(id, ofSubject) {
		oldest := a.oldest(id, ofSubject)
		r.freed += oldest.charge
		ofSubject.replaced++
		ofSubject.lastReplaced = oldest.seq
	}
	ofSubject.charges = append(ofSubject.charges, charge)
	r.perSubject[string(subject)] = ofSubject
}
