package checkpoint

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/trellismq/trellis/plugins/engine/internal/index"
	"github.com/trellismq/trellis/plugins/engine/internal/varint"
	"github.com/trellismq/trellis/sdk/storage"
)

// ErrMismatch reports a checkpoint log that is unreadable or does not describe the stream's messages.
var ErrMismatch = errors.New("checkpoint does not match the messages")

// Reader collects the records of a checkpoint log and restores an index from them.
type Reader struct {
	log     Log
	entries []chunkEntries // parallel to log.chunks
	names   []span         // positions in text, by subject ID
	text    []byte
	removed []storage.Range
	maxID   uint64
}

// chunkEntries are the encoded messages of a chunk whose range starts at first.
type chunkEntries struct {
	first   uint64
	encoded []byte
}

// span locates a name. It is small because a restore holds one per subject.
type span struct{ start, end uint32 }

// NewReader returns a reader for a log whose newest record is lastRecord, in a stream whose highest sequence is
// lastMessage.
func NewReader(lastRecord, lastMessage uint64) *Reader {
	return &Reader{log: Log{lastRecord: lastRecord}, maxID: lastMessage} // each subject ID was used by some message
}

// Read decodes the next record.
func (r *Reader) Read(record *storage.Record) error {
	here := location{record.Seq, r.log.written}
	r.log.written += uint64(len(record.Payload))
	for in := varint.NewReader(record.Payload); len(in.Rest()) > 0; {
		switch kind := in.Byte(); kind {
		case sectionChunk:
			r.readChunk(&in, here)
		case sectionNames, sectionPage:
			r.readNames(&in, here, kind == sectionPage)
		case sectionRemoved:
			r.readRemoved(&in)
		default:
			in.Fail()
		}
		if in.Failed() {
			return fmt.Errorf("record %d is malformed", record.Seq)
		}
	}
	return nil
}

// readChunk keeps a chunk for Restore. It replaces the earlier chunks that it covers.
func (r *Reader) readChunk(in *varint.Reader, here location) {
	first, last := in.Uint(), in.Uint()
	encoded := in.Rest()
	for in.Uint() != 0 {
		if in.Uint()&gapBit != 0 {
			in.Uint()
		}
	}
	if in.Failed() || first > last+1 {
		in.Fail()
		return
	}
	byLast := func(c chunk, seq uint64) int { return cmp.Compare(c.last, seq) }
	from, _ := slices.BinarySearchFunc(r.log.chunks, first, byLast)
	to, found := slices.BinarySearchFunc(r.log.chunks, last, byLast)
	if found {
		to++
	}
	encoded = slices.Clone(encoded[:len(encoded)-len(in.Rest())])
	r.log.chunks = slices.Replace(r.log.chunks, from, to, chunk{here, last})
	r.entries = slices.Replace(r.entries, from, to, chunkEntries{first, encoded})
	r.log.covered = max(r.log.covered, last)
}

func (r *Reader) readNames(in *varint.Reader, here location, wholePage bool) {
	for id := in.Uint(); id != 0; id = in.Uint() {
		name := in.Prefixed()
		if in.Failed() || id > r.maxID || uint64(len(r.text)+len(name)) > math.MaxUint32 {
			in.Fail()
			return
		}
		for id >= uint64(len(r.names)) {
			r.names = append(r.names, span{})
		}
		r.names[id] = span{uint32(len(r.text)), uint32(len(r.text) + len(name))}
		r.text = append(r.text, name...)
		if page := r.log.page(index.SubjectID(id)); wholePage || page.record == 0 {
			*page = here
		}
	}
}

func (r *Reader) readRemoved(in *varint.Reader) {
	previous := uint64(0)
	for distance := in.Uint(); distance != 0; distance = in.Uint() {
		first := previous + distance
		previous = first + in.Uint()
		r.removed = append(r.removed, storage.Range{First: first, Last: previous})
	}
}

// Restore fills an empty index with the messages from first on, and returns the state of the log.
func (r *Reader) Restore(x *index.Index, first uint64) (Log, error) {
	slices.SortFunc(r.removed, func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) })
	x.BeginRestore(index.SubjectID(max(len(r.names), 1) - 1))
	restored := uint64(0) // the highest sequence so far
	for i, entries := range r.entries {
		in := varint.NewReader(entries.encoded)
		for id, seq := in.Uint(), entries.first; id != 0; id, seq = in.Uint(), seq+1 {
			flags := in.Uint()
			if flags&gapBit != 0 {
				seq += in.Uint()
			}
			if r.isRemoved(seq) || seq < first {
				continue
			}
			if id >= uint64(len(r.names)) || r.names[id] == (span{}) || seq <= restored || seq > r.log.chunks[i].last {
				return Log{}, fmt.Errorf("%w: message %d", ErrMismatch, seq)
			}
			size := index.NewSize(int(flags>>2), flags&headerBit != 0)
			x.Restore(index.Message{Seq: seq, Subject: index.SubjectID(id), Size: size})
			restored = seq
		}
	}
	r.entries, r.removed = nil, nil // frees their memory for the name tables
	x.EndRestore(func(id index.SubjectID) []byte { return r.text[r.names[id].start:r.names[id].end] })
	return r.log, nil
}

// isRemoved reports whether a message was removed. Calls must come in ascending order.
func (r *Reader) isRemoved(seq uint64) bool {
	for len(r.removed) > 0 && r.removed[0].Last < seq {
		r.removed = r.removed[1:]
	}
	return len(r.removed) > 0 && r.removed[0].First <= seq
}
