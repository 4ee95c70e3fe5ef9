package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// ErrMismatch reports a checkpoint log that is unreadable or does not describe the stream's messages.
var ErrMismatch = errors.New("checkpoint does not match the messages")

// reader collects the records of a checkpoint log and restores an index from them.
type reader struct {
	log     Log
	entries []chunkEntries // parallel to log.chunks
	names   []span         // positions in text, by subject ID
	text    []byte
	removed []storage.Range
	maxID   uint64
	extents []listedExtent // by sequence
}

// chunkEntries are the encoded messages of a chunk whose range starts at first.
type chunkEntries struct {
	first   uint64
	encoded []byte
}

// span locates a name. It is small because a restore holds one per subject.
type span struct{ start, end uint32 }

// Load fills an empty index from the log in a store, and returns the state of that log. lastRecord is its newest
// record, and messages the state of the message log.
func Load(
	ctx context.Context, store *Store, x *index.Index, lastRecord uint64, messages *storage.LogState,
) (Log, error) {
	r := newReader(lastRecord, messages.Last)
	if lastRecord > 0 {
		if err := store.each(ctx, []uint64{lastRecord}, r.readHeader); err != nil {
			return Log{}, err
		}
	}
	all := storage.Range{First: max(r.log.start.record, 1)}
	err := storage.EachRecord(ctx, store.Reader, store.Log, all, func(page []storage.Record) error {
		for i := range page {
			if err := r.read(&page[i]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return Log{}, err
	}
	return r.restore(ctx, store, x, messages.First)
}

// newReader returns a reader for a log whose newest record is lastRecord, in a stream whose highest sequence is
// lastMessage.
func newReader(lastRecord, lastMessage uint64) *reader {
	return &reader{log: Log{lastRecord: lastRecord}, maxID: lastMessage} // each subject ID was used by some message
}

// readHeader takes from the newest record where to start reading.
func (r *reader) readHeader(record *storage.Record) error {
	if len(record.Payload) > 0 && record.Payload[0] == recordOfExtent {
		return errors.New("the log ends within an extent")
	}
	if len(record.Header) == 0 {
		return nil
	}
	in := varint.NewReader(record.Header)
	r.log.start.record, r.log.pagedTo = in.Uint(), in.Uint()
	if in.Failed() {
		return fmt.Errorf("record %d is malformed", record.Seq)
	}
	r.log.covered = r.log.pagedTo
	return nil
}

// read decodes the next record.
func (r *reader) read(record *storage.Record) error {
	here := location{record.Seq, r.log.written}
	r.log.written += uint64(len(record.Payload))
	if len(record.Payload) > 0 && record.Payload[0] == recordOfExtent {
		return nil
	}
	for in := varint.NewReader(record.Payload); len(in.Rest()) > 0; {
		switch kind := in.Byte(); kind {
		case sectionChunk:
			r.readChunk(&in, here)
		case sectionNames, sectionPage:
			r.readNames(&in, here, kind == sectionPage)
		case sectionRemoved:
			r.readRemoved(&in)
		case sectionExtent:
			r.readExtent(&in, here)
		default:
			in.Fail()
		}
		if in.Failed() {
			return fmt.Errorf("record %d is malformed", record.Seq)
		}
	}
	return nil
}

// readChunk keeps a chunk for restore. It replaces the earlier chunks that it covers.
func (r *reader) readChunk(in *varint.Reader, here location) {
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

func (r *reader) readNames(in *varint.Reader, here location, wholePage bool) {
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

func (r *reader) readRemoved(in *varint.Reader) {
	previous := uint64(0)
	for distance := in.Uint(); distance != 0; distance = in.Uint() {
		first := previous + distance
		previous = first + in.Uint()
		r.removed = append(r.removed, storage.Range{First: first, Last: previous})
	}
}

// listedExtent is the entry of an extent.
type listedExtent struct {
	location
	messages, records storage.Range
}

// readExtent keeps the entry of an extent for restore. It replaces the earlier extents in its range.
func (r *reader) readExtent(in *varint.Reader, here location) {
	messages := storage.Range{First: in.Uint(), Last: in.Uint()}
	record, pages := in.Uint(), in.Uint()
	if in.Failed() || messages.First > messages.Last || record >= here.record || pages >= here.record-record {
		in.Fail()
		return
	}
	from := sort.Search(len(r.extents), func(i int) bool { return r.extents[i].messages.Last >= messages.First })
	to := sort.Search(len(r.extents), func(i int) bool { return r.extents[i].messages.First > messages.Last })
	r.extents = slices.Delete(r.extents, from, to)
	if record != 0 {
		records := storage.Range{First: record, Last: record + pages}
		r.extents = slices.Insert(r.extents, from, listedExtent{here, messages, records})
	}
}

// restoreExtents reads the summaries, and adds the extents to the index.
func (r *reader) restoreExtents(ctx context.Context, store *Store, x *index.Index) error {
	seqs := make([]uint64, len(r.extents))
	for i, listed := range r.extents {
		seqs[i] = listed.records.First
	}
	err := store.each(ctx, seqs, func(record *storage.Record) error {
		listed := r.extents[len(r.log.extents)]
		summary, err := extentPayload(record)
		if err != nil || record.Seq != listed.records.First {
			return fmt.Errorf("record %d is not a summary", listed.records.First)
		}
		e := &extent{location: listed.location, records: listed.records, store: store}
		e.Extent, err = x.RestoreExtent(index.StoredExtent{
			First: listed.messages.First, Last: listed.messages.Last, Summary: summary, Source: e,
			NextRemoved: r.nextRemoved, Following: len(r.extents) - len(r.log.extents) - 1,
		})
		r.log.extents = append(r.log.extents, e)
		return err
	})
	if err == nil && len(r.log.extents) < len(r.extents) {
		return fmt.Errorf("record %d is missing", seqs[len(r.log.extents)])
	}
	return err
}

// restore fills an empty index with the messages from first on, and returns the state of the log.
func (r *reader) restore(ctx context.Context, store *Store, x *index.Index, first uint64) (Log, error) {
	slices.SortFunc(r.removed, func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) })
	x.BeginRestore(index.SubjectID(max(len(r.names), 1)-1), first, r.log.pagedTo)
	if err := r.restoreExtents(ctx, store, x); err != nil {
		return Log{}, err
	}
	r.entries = r.entries[r.log.dropPagedChunks():]
	restored := uint64(0) // the highest sequence so far
	for i, entries := range r.entries {
		in := varint.NewReader(entries.encoded)
		for id, seq := in.Uint(), entries.first; id != 0; id, seq = in.Uint(), seq+1 {
			flags := in.Uint()
			if flags&gapBit != 0 {
				seq += in.Uint()
			}
			if seq <= r.log.pagedTo || seq < first || r.nextRemoved(seq) == seq {
				continue
			}
			if id >= uint64(len(r.names)) || r.names[id] == (span{}) || seq <= restored || seq > r.log.chunks[i].last {
				return Log{}, fmt.Errorf("the entry of message %d is invalid", seq)
			}
			size := index.NewSize(int(flags>>2), flags&headerBit != 0)
			x.Restore(index.Message{Seq: seq, Subject: index.SubjectID(id), Size: size})
			restored = seq
		}
	}
	r.entries, r.removed = nil, nil // frees their memory for the name tables
	var err error
	x.EndRestore(func(id index.SubjectID) []byte {
		if r.names[id] == (span{}) {
			err = fmt.Errorf("subject %d has no name", id)
		}
		return r.text[r.names[id].start:r.names[id].end]
	})
	return r.log, err
}

// nextRemoved returns the lowest removed sequence at or above from, or the highest number if there is none. Calls must
// come in ascending order.
func (r *reader) nextRemoved(from uint64) uint64 {
	for len(r.removed) > 0 && r.removed[0].Last < from {
		r.removed = r.removed[1:]
	}
	if len(r.removed) == 0 {
		return math.MaxUint64
	}
	return max(from, r.removed[0].First)
}
