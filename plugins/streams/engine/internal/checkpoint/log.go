package checkpoint

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// The kinds of sections. The values are stored.
const (
	sectionChunk = 1 + iota
	sectionNames
	sectionPage
	sectionRemoved
	sectionExtent
	recordOfExtent // not a section: the whole record is a summary or a page
)

const (
	pageSubjects = 1 << 10 // subject IDs per page of names; part of the format

	recordBytes       = 256 << 10 // a record takes no further chunk once it has this size
	maxAmplification  = 3         // the log is compacted when it exceeds this multiple of its live bytes
	bytesPerMessage   = 6         // estimated size of a message in a chunk
	bytesPerName      = 5         // estimated size of a name's entry, without the name
	bytesPerExtent    = 24        // estimated size of an extent's entry
	bytesPerTombstone = 4         // estimated size of a removed range
)

// Tuning sets how often checkpoints are written.
type Tuning struct {
	ChunkMessages int    // messages per chunk
	ChunkBytes    int    // bytes of messages that warrant a chunk, however few they are
	MinLogBytes   uint64 // a shorter log is never compacted
	Complete      bool   // around a restart and at upkeep, a single message warrants a chunk

	PageMessages int
	// MinExtent and MaxExtent bound the messages of a new extent. MinExtent is also the number of recent messages that
	// stay out of it. If MaxExtent is 0, no extents are written.
	MinExtent, MaxExtent uint64
	// MinPerSubject is the mean number of messages per subject below which a stream gets no extents: its subjects then
	// take far more memory than its rows.
	MinPerSubject uint64
}

// DefaultTuning is the tuning outside tests.
var DefaultTuning = Tuning{
	ChunkMessages: 1 << 12, ChunkBytes: 16 << 20, MinLogBytes: 1 << 20,
	PageMessages: 1 << 13, MinExtent: 1 << 14, MaxExtent: 1 << 18, MinPerSubject: 4,
}

// Occasion says how much work a write batch can take on.
type Occasion uint8

// The occasions.
const (
	Busy    Occasion = iota // the batch has changes of clients
	Upkeep                  // the batch is written some time after such changes
	Restart                 // the stream is being opened or closed
)

// Stream is the state of the stream that a record describes.
type Stream struct {
	Index       *index.Index
	First, Last uint64 // its first sequence, and the highest ever assigned
	Store       *Store // has the log
}

// Log tracks the contents of one checkpoint log. The zero value describes an empty log. The stream's lock guards it.
type Log struct {
	lastRecord uint64 // sequence of the newest record
	written    uint64 // bytes ever appended
	covered    uint64 // highest message sequence that the chunks cover
	uncovered  int    // bytes of the messages above covered

	chunks []chunk    // by sequence
	pages  []location // per page of subject IDs, the oldest record with live names; zero if none
	start  location   // everything before it is obsolete, except for the records of extents

	extents           []*extent // by sequence
	pagedTo           uint64    // the messages up to this sequence are in extents, and not in chunks
	urgent, postponed []*extent // to be written again: at once, and during upkeep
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

// PagedTo returns the sequence up to which the log has the messages in extents.
func (l *Log) PagedTo() uint64 { return l.pagedTo }

// Appended accounts for a new message of some bytes.
func (l *Log) Appended(bytes int) { l.uncovered += bytes }

// Due reports whether the log has work besides compaction.
func (l *Log) Due(s Stream, t *Tuning, o Occasion) bool {
	return l.chunkDue(s.Last, t, o) || l.ExtentDue(s, t, o)
}

// chunkDue reports whether a chunk should be written, given the stream's last sequence. Around a restart, a quarter of
// a chunk suffices.
func (l *Log) chunkDue(last uint64, t *Tuning, o Occasion) bool {
	messages := t.ChunkMessages
	if (o == Restart || o == Upkeep) && t.Complete {
		return l.uncovered > 0
	}
	if o == Restart {
		messages = max(messages/4, 1)
	}
	return last-l.covered >= uint64(messages) || l.uncovered >= t.ChunkBytes
}

// TooLong reports whether the log is longer than minBytes, and much longer than its live contents.
func (l *Log) TooLong(x *index.Index, minBytes uint64) bool {
	live := bytesPerMessage*(x.Len()-x.Paged()) + bytesPerTombstone*x.NumTombstones() +
		uint64(bytesPerName*x.NumSubjects()+x.NameBytes()+bytesPerExtent*len(l.extents))
	return l.written-l.start.offset > max(minBytes, maxAmplification*live)
}

// Update is what one write batch must do to the log.
type Update struct {
	Extent         []storage.Record // to append first
	Record         storage.Record   // to append, unless its payload is empty
	TruncateBefore uint64           // 0: no truncation
	Remove         []storage.Range
	// Written, if not nil, must be called when the store has the records. It needs no lock.
	Written func()
}

// Next returns the update for a write batch that removes some sorted ranges and leaves the stream in state s. The
// record's payload reuses buf. The update is void if the index has failed afterwards.
func (l *Log) Next(buf []byte, s Stream, removed []storage.Range, t *Tuning, o Occasion) Update {
	e := encoder{Log: l, stream: s, tuning: t, buf: buf[:0], here: l.next()}
	e.removals(removed)
	e.reviewExtents()
	if first, last := l.NextExtent(s, t, o); last != 0 {
		e.writeExtent(first, last)
	}
	chunks := e.update.Extent == nil && l.pagedTo >= s.Index.PagedTo() // otherwise further extents may cover them
	for chunks && l.chunkDue(s.Last, t, o) && len(e.buf) < recordBytes {
		e.nextChunk()
	}
	start := l.start
	e.compact()
	e.trim(start.record)
	if len(e.buf) > 0 {
		l.lastRecord++
		l.written += uint64(len(e.buf))
	}
	e.update.Record = storage.Record{Seq: l.lastRecord, Payload: e.buf}
	if l.pagedTo > 0 && len(e.buf) > 0 {
		e.update.Record.Header = binary.AppendUvarint(binary.AppendUvarint(nil, l.start.record), l.pagedTo)
	}
	return e.update
}

// next returns the location of the next record.
func (l *Log) next() location { return location{l.lastRecord + 1, l.written} }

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
	tuning *Tuning
	buf    []byte
	here   location // of the record
	update Update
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
	x, last := e.stream.Index, e.stream.Last
	if n, most := x.Count(e.covered+1, nil), uint64(e.tuning.ChunkMessages); n >= most {
		last = max(x.NthBefore(last+1, n-most+1, nil), e.covered+1) // 0 if the index has failed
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
	e.saveNames(func(yield func(index.SubjectID) bool) {
		for m := range e.stream.Index.Messages(first, nil) {
			if m.Seq > last || !yield(m.Subject) {
				return
			}
		}
	})
}

// saveNames writes the names of those subjects that the log lacks.
func (e *encoder) saveNames(ids iter.Seq[index.SubjectID]) {
	x, begun := e.stream.Index, false
	if x.AllNamesSaved() {
		return
	}
	for id := range ids {
		if x.NameSaved(id) {
			continue
		}
		if !begun {
			begun = true
			e.put(sectionNames)
		}
		e.name(id)
		x.MarkNameSaved(id)
		if page := e.page(id); page.record == 0 {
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

// compact rewrites the oldest live records while the log is too long, and advances its start.
func (e *encoder) compact() {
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
}

// oldestLive returns the oldest record that a restore needs.
func (e *encoder) oldestLive() location {
	oldest := location{record: math.MaxUint64}
	for i := range e.chunks {
		if e.chunks[i].record < oldest.record {
			oldest = e.chunks[i].location
		}
	}
	for _, x := range e.extents {
		if x.record < oldest.record {
			oldest = x.location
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
	for _, x := range e.extents {
		if x.location == old && len(e.buf) < recordBytes {
			e.listExtent(x)
		}
	}
	first := e.pagedTo + 1
	for i := range e.chunks {
		c := &e.chunks[i]
		if c.location == old {
			e.chunk(first, c.last)
			c.location = e.here
		}
		first = c.last + 1
	}
}
