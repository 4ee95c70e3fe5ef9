package checkpoint

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/trellismq/trellis/plugins/engine/internal/index"
	"github.com/trellismq/trellis/plugins/engine/internal/varint"
	"github.com/trellismq/trellis/sdk/storage"
)

// The kinds of sections. The values are stored.
const (
	sectionChunk = 1 + iota
	sectionNames
	sectionPage
	sectionRemoved
)

const (
	pageSubjects = 1 << 10 // subject IDs per page of names; part of the format

	chunkPayloadBytes = 16 << 20  // bytes of messages that warrant a chunk, however few they are
	recordBytes       = 256 << 10 // a record takes no further chunk once it has this size
	maxAmplification  = 3         // the log is compacted when it exceeds this multiple of its live bytes
	bytesPerMessage   = 6         // estimated size of a message in a chunk
	bytesPerName      = 5         // estimated size of a name's entry, without the name
)

// Tuning sets how often checkpoints are written.
type Tuning struct {
	ChunkMessages int    // messages per chunk
	MinLogBytes   uint64 // a shorter log is never compacted
}

// DefaultTuning is the tuning outside tests.
var DefaultTuning = Tuning{ChunkMessages: 1 << 12, MinLogBytes: 1 << 20}

// Stream is the state of the stream that a record describes.
type Stream struct {
	Index       *index.Index
	First, Last uint64 // its first sequence, and the highest ever assigned
}

// Log tracks the contents of one checkpoint log. The zero value describes an empty log. The stream's lock guards it.
type Log struct {
	lastRecord uint64 // sequence of the newest record
	written    uint64 // bytes ever appended
	covered    uint64 // highest message sequence that the chunks cover
	uncovered  int    // bytes of the messages above covered

	chunks []chunk    // by sequence
	pages  []location // per page of subject IDs, the oldest record with live names; zero if none
	start  location   // everything before it is obsolete
}

// location identifies a record by its sequence, and by the bytes that were appended before it.
type location struct{ record, offset uint64 }

// chunk locates the entries of the messages above the previous chunk, up to last.
type chunk struct {
	location
	last uint64
}

// Covered returns the highest message sequence that the log covers.
func (l *Log) Covered() uint64 { return l.covered }

// Appended accounts for a new message of some bytes.
func (l *Log) Appended(bytes int) { l.uncovered += bytes }

// Due reports whether a chunk should be written, given the stream's last sequence. With eager, a quarter of a chunk
// suffices.
func (l *Log) Due(last uint64, t Tuning, eager bool) bool {
	messages := t.ChunkMessages
	if eager {
		messages = max(messages/4, 1)
	}
	return last-l.covered >= uint64(messages) || l.uncovered >= chunkPayloadBytes
}

// TooLong reports whether the log is longer than minBytes, and much longer than its live contents.
func (l *Log) TooLong(x *index.Index, minBytes uint64) bool {
	live := bytesPerMessage*x.Len() + uint64(bytesPerName*x.NumSubjects()+x.NameBytes())
	return l.written-l.start.offset > max(minBytes, maxAmplification*live)
}

// Update is what one write batch must do to the log.
type Update struct {
	Record         storage.Record // to append, unless its payload is empty
	TruncateBefore uint64         // 0: no truncation
}

// Next returns the update for a write batch that removes some sorted ranges and leaves the stream in state s. The
// record's payload reuses buf.
func (l *Log) Next(buf []byte, s Stream, removed []storage.Range, t Tuning, eager bool) (u Update) {
	e := encoder{Log: l, stream: s, tuning: t, buf: buf[:0], here: location{l.lastRecord + 1, l.written}}
	e.removals(removed)
	for l.Due(s.Last, t, eager) && len(e.buf) < recordBytes {
		e.nextChunk()
	}
	if start := l.start; e.compact() != start {
		u.TruncateBefore = l.start.record
	}
	if len(e.buf) > 0 {
		l.lastRecord++
		l.written += uint64(len(e.buf))
	}
	u.Record = storage.Record{Seq: l.lastRecord, Payload: e.buf}
	return u
}

// page returns the location of the names for a subject ID.
func (l *Log) page(id index.SubjectID) *location {
	page := int(id-1) / pageSubjects
	for page >= len(l.pages) {
		l.pages = append(l.pages, location{})
	}
	return &l.pages[page]
}

// encoder builds one record.
type encoder struct {
	*Log
	stream Stream
	tuning Tuning
	buf    []byte
	here   location // of the record
}

func (e *encoder) put(values ...uint64) {
	for _, v := range values {
		e.buf = binary.AppendUvarint(e.buf, v)
	}
}

// removals writes the ranges that concern messages which the log covers.
func (e *encoder) removals(removed []storage.Range) {
	if len(removed) == 0 || removed[0].First > e.covered {
		return
	}
	e.put(sectionRemoved)
	previous := uint64(0)
	for _, r := range removed {
		if r.First > e.covered {
			break
		}
		e.put(r.First-previous, r.Last-r.First)
		previous = r.Last
	}
	e.put(0)
}

// nextChunk writes a chunk of the messages that the log does not cover yet.
func (e *encoder) nextChunk() {
	last, count := e.stream.Last, 0
	for m := range e.stream.Index.Messages(e.covered+1, nil) {
		if count++; count == e.tuning.ChunkMessages {
			last = m.Seq
			break
		}
	}
	e.chunk(e.covered+1, last)
	e.chunks, e.covered = append(e.chunks, chunk{e.here, last}), last
	if last == e.stream.Last {
		e.uncovered = 0
	}
}

// chunk writes the messages of a range, preceded by the subject names that the log lacks.
func (e *encoder) chunk(first, last uint64) {
	e.missingNames(first, last)
	e.put(sectionChunk, first, last)
	next := first
	for m := range e.stream.Index.Messages(first, nil) {
		if m.Seq > last {
			break
		}
		flags := uint64(m.Size.Bytes()) << 2
		if m.Size.HasHeader() {
			flags |= headerBit
		}
		if m.Seq == next {
			e.put(uint64(m.Subject), flags)
		} else {
			e.put(uint64(m.Subject), flags|gapBit, m.Seq-next)
		}
		next = m.Seq + 1
	}
	e.put(0)
}

// The flags below a message's size in a chunk.
const (
	gapBit    = 1 << iota // the number of skipped sequences follows
	headerBit             // the message has a header
)

func (e *encoder) missingNames(first, last uint64) {
	x, begun := e.stream.Index, false
	for m := range x.Messages(first, nil) {
		if m.Seq > last {
			break
		}
		if x.NameSaved(m.Subject) {
			continue
		}
		if !begun {
			begun = true
			e.put(sectionNames)
		}
		e.name(m.Subject)
		x.MarkNameSaved(m.Subject)
		if page := e.page(m.Subject); page.record == 0 {
			*page = e.here
		}
	}
	if begun {
		e.put(0)
	}
}

func (e *encoder) name(id index.SubjectID) {
	e.put(uint64(id))
	e.buf = varint.AppendPrefixed(e.buf, e.stream.Index.Name(id))
}

// compact rewrites the oldest live records while the log is too long, and returns the new start of the log.
func (e *encoder) compact() location {
	x := e.stream.Index
	e.pages = e.pages[:min(len(e.pages), (int(x.MaxSubjectID())+pageSubjects-1)/pageSubjects)] // a purge resets the IDs
	for e.TooLong(x, e.tuning.MinLogBytes) && len(e.buf) < recordBytes {
		obsolete := 0
		for obsolete < len(e.chunks)-1 && e.chunks[obsolete].last < e.stream.First {
			obsolete++
		}
		e.chunks = slices.Delete(e.chunks, 0, obsolete)
		if oldest := e.oldestLive(); oldest != e.start {
			e.start = oldest
		} else {
			e.rewrite(oldest)
		}
	}
	return e.start
}

// oldestLive returns the oldest record that a restore needs.
func (e *encoder) oldestLive() location {
	oldest := location{record: math.MaxUint64}
	for i := range e.chunks {
		if e.chunks[i].record < oldest.record {
			oldest = e.chunks[i].location
		}
	}
	for _, page := range e.pages {
		if page.record != 0 && page.record < oldest.record {
			oldest = page
		}
	}
	if oldest.record == math.MaxUint64 {
		return e.here
	}
	return oldest
}

// rewrite writes the live contents of an old record again.
func (e *encoder) rewrite(old location) {
	x := e.stream.Index
	for i := range e.pages {
		if e.pages[i] != old {
			continue
		}
		e.pages[i] = location{}
		e.put(sectionPage)
		first := index.SubjectID(i*pageSubjects + 1)
		for id := first; id < first+pageSubjects && id <= x.MaxSubjectID(); id++ {
			if x.NameSaved(id) {
				e.name(id)
				e.pages[i] = e.here
			}
		}
		e.put(0)
	}
	first := uint64(1)
	for i := range e.chunks {
		c := &e.chunks[i]
		if c.location == old {
			e.chunk(first, c.last)
			c.location = e.here
		}
		first = c.last + 1
	}
}
