package engine

import (
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
)

// Lookup says which messages are wanted.
type Lookup struct {
	Select  Selection
	Filters []string // subjects, with wildcards; none: all
	Seq     uint64
	Since   time.Time // From: the first message that is not older, instead of Seq
	// UpTo has LatestOfEach answer as the stream was when this was its last message, Before as it was before a time; the
	// zero values: as it is.
	UpTo   uint64
	Before time.Time
	// Subjects, if above 0, has LatestOfEach fail with ErrTooMany if there are more.
	Subjects int
	Messages int // the most in one page; 0: one
	Bytes    int // the page ends with the message that makes it so large, by subjects, headers and bodies; 0: any
	Count    bool
	// Now has a page that nobody may know of yet fail with ErrNotYet, instead of waiting for the store.
	Now bool
}

// LastOf is the sequence of the last message with a subject, durable or not; 0 if there is none.
func (s *Stream) LastOf(subject []byte) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastOfLocked(subject, nil)
}

// Selection is the kind of a lookup.
type Selection uint8

// The selections.
const (
	Exactly      Selection = iota // the message Seq
	From                          // the first ones from Seq on
	Latest                        // the last one
	LatestOfEach                  // the last one of each subject, from Seq on and in that order
)

// Found tells about a page besides its records.
type Found struct {
	Left     uint64 // how many more messages there are behind it; only if Lookup.Count is set, and for LatestOfEach
	UpTo     uint64 // LatestOfEach: the last message of the stream as it answered
	Subjects int    // LatestOfEach: how many there are, those below Seq included
}

// Why there are no messages.
var (
	ErrNotFound = errors.New("no message found") // there is none of that kind
	ErrTooMany  = errors.New("too many results")
	ErrNotYet   = errors.New("not durable yet")
)

// mostLookup is how many messages are looked up for one page.
const mostLookup = 1 << 12

// find lists the sequences of a page, without more than the page can have.
func (q *Lookup) find(x *index, last uint64) (seqs []uint64, found Found, err error) {
	if q.Select == Exactly {
		if _, ok := x.get(q.Seq); ok {
			seqs = []uint64{q.Seq}
		}
		return seqs, found, nil
	}
	if q.Select == Latest && len(q.Filters) == 1 && !subject.HasWildcard(q.Filters[0]) {
		// No filter: the set that it is has a bit for each subject that there is.
		if seq := x.lastOf([]byte(q.Filters[0])); seq != 0 {
			seqs = []uint64{seq}
		}
		return seqs, found, nil
	}
	f := x.filter(q.Filters)
	defer f.drop()
	switch q.Select {
	case From:
		seqs = q.row(x, f)
		if q.Count && len(seqs) > 0 {
			found.Left = x.matching(seqs[len(seqs)-1]+1, f)
		}
	case Latest:
		if seq := x.previous(last, f); seq != 0 {
			seqs = []uint64{seq}
		}
	case LatestOfEach:
		found.UpTo = last
		if q.UpTo != 0 {
			found.UpTo = min(last, q.UpTo)
		}
		if seqs = x.latest(f, found.UpTo); q.Subjects > 0 && len(seqs) > q.Subjects {
			return nil, found, ErrTooMany
		}
		found.Subjects = len(seqs)
		first, _ := slices.BinarySearch(seqs, q.Seq)
		seqs = seqs[first:]
		n := q.fit(x, seqs)
		found.Left = uint64(len(seqs) - n)
		seqs = seqs[:n]
	}
	return seqs, found, nil
}

// row lists the first messages from Seq on.
func (q *Lookup) row(x *index, f *filter) (seqs []uint64) {
	bytes := 0
	for m := range x.messages(q.Seq, f) {
		seqs = append(seqs, m.seq)
		if bytes += int(m.size &^ headerBit); len(seqs) >= min(q.Messages, mostLookup) || q.Bytes > 0 && bytes >= q.Bytes {
			break
		}
	}
	return seqs
}

// fit tells how many of the messages make a page.
func (q *Lookup) fit(x *index, seqs []uint64) int {
	bytes := 0
	for i, seq := range seqs {
		m, _ := x.get(seq)
		if bytes += int(m.size &^ headerBit); i+1 >= min(q.Messages, mostLookup) || q.Bytes > 0 && bytes >= q.Bytes {
			return i + 1
		}
	}
	return len(seqs)
}

// latest lists the last message of each subject that a filter wants, none above a sequence.
func (x *index) latest(f *filter, upTo uint64) (seqs []uint64) {
	x.each(f, func(number uint32) {
		e := x.subjects.entry(number)
		seq := e.last
		for seq > upTo {
			p, _ := x.rows.find(seq)
			seq = x.before(p)
		}
		if seq != 0 {
			seqs = append(seqs, seq)
		}
	})
	slices.Sort(seqs)
	return seqs
}
