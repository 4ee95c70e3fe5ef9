package image

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// Settings configure how an image stores its segments.
type Settings struct {
	Store       [16]byte
	SegmentSize uint32
	Compress    bool // compress all logs, not only those that ask for it
	Seal        bool // seal the loaded segments, as after a crash
	// InlineFrom is the number of logs from which small ones are kept in the checkpoint, without a file; 0 for never.
	InlineFrom int
	// RareSyncs means that the journal is synced at intervals, not for each durable group.
	RareSyncs bool
}

// Mark is a point in the history of a store.
type Mark struct {
	Epoch    uint64           // of the store
	Applied  Applied          // the last batch
	Position journal.Position // where the journal continues
	Closed   bool             // the store was closed at this point
}

// Applied identifies a batch.
type Applied struct{ Epoch, Number uint64 }

// Image is the state of a store. It is safe for concurrent use, but groups are applied one at a time.
type Image struct {
	settings Settings       // only SegmentSize changes, under mu
	files    *segment.Files // never replaced

	// mu guards the fields below, and the logs and segments that they lead to. Files are read without it.
	mu      sync.RWMutex
	changed sync.Cond // signals changes of buffered, flushQueue and failed; its lock is mu
	mark    Mark      // the point up to which groups are applied
	logs    map[storage.LogID]*log
	order   sorted[storage.LogID, *log]       // the same logs, by ID
	docs    map[string]*storage.Document      // by key
	keys    sorted[[]byte, *storage.Document] // the same documents, in key order
	damage  []segmentDamage                   // found when the image was loaded
	records uint64                            // the sum over all logs
	bytes   uint64                            // the sum of the sizes of all logs
	peak    uint64                            // the highest value of bytes since the last capture

	buffered       int64                         // bytes of segments that are only in memory
	dirty          map[*segment.Segment]struct{} // changed since the last capture
	flushQueue     []*segment.Segment            // to be written by WriteBehind
	captured       map[*segment.Segment]bool     // still to be written by a capture; true if retired since
	retiring       map[*segment.Segment]struct{} // retired while they are being written
	detached       map[uint64]*segment.Segment   // by file ID: begun by Place, and in no log yet
	placed         map[frame.Place][]byte        // the records that Place has written, until Apply
	missingRecords bool                          // a replay has missed out-of-line records
	givenUp        []uint64                      // files whose missing records a replay keeps as damaged ones
	erasures       []erasure                     // ranges to be zeroed, which the next capture takes over
	erased         uint64                        // counts the records that were ever erased
	compactionDue  bool                          // a routine plan has work that should not wait for further writes
	retired        []uint64                      // files that are free once the next capture is durable
	reserved       []*log                        // logs in which Place has reserved space, until Apply

	inlined     int64 // bytes of the inline records in the last capture
	inlineStale bool  // one of those was erased since
	remnants    bool  // the next capture must call clearRemnants

	observed map[*segment.Segment]observation // by the last periodic Plan

	unreported []storage.Damage   // found in indexes since takeUnreported last ran
	pinned     []*segment.Segment // whose offsets the operation being applied needs; empty otherwise

	failed error // a segment could not be written; nothing more is written
	closed bool  // between Stop and Resume, when nothing is written either
}

// New returns an empty image.
func New(settings Settings, files *segment.Files) *Image {
	im := &Image{
		settings: settings, files: files,
		logs:     make(map[storage.LogID]*log),
		docs:     make(map[string]*storage.Document),
		dirty:    make(map[*segment.Segment]struct{}),
		captured: make(map[*segment.Segment]bool),
		retiring: make(map[*segment.Segment]struct{}),
		detached: make(map[uint64]*segment.Segment),
		placed:   make(map[frame.Place][]byte),
	}
	im.changed.L = &im.mu
	im.order.key = func(l *log) storage.LogID { return l.id }
	im.order.compare = func(a, b storage.LogID) int { return bytes.Compare(a[:], b[:]) }
	im.keys.key = func(d *storage.Document) []byte { return d.Key }
	im.keys.compare = bytes.Compare
	return im
}

// Mark returns the point up to which groups are applied.
func (im *Image) Mark() Mark {
	im.mu.RLock()
	defer im.mu.RUnlock()
	return im.mark
}

// Begin starts an epoch at a position of the journal.
func (im *Image) Begin(epoch uint64, at journal.Position) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.mark.Epoch = epoch
	im.mark.Position = at
	im.mark.Closed = false
}

// State returns the counters of the image.
func (im *Image) State() storage.State {
	im.mu.RLock()
	defer im.mu.RUnlock()
	return storage.State{
		Epoch: im.mark.Applied.Epoch, Number: im.mark.Applied.Number,
		Logs: uint64(len(im.logs)), Records: im.records, Bytes: im.bytes, Documents: uint64(len(im.docs)),
	}
}

// Unwritten returns how many bytes of records are buffered and not yet in their segment files.
func (im *Image) Unwritten() int64 {
	im.mu.RLock()
	defer im.mu.RUnlock()
	return im.buffered
}

// Retired reports whether the next capture will free files.
func (im *Image) Retired() bool {
	im.mu.RLock()
	defer im.mu.RUnlock()
	return len(im.retired) > 0
}

// Resize changes the size of future segments.
func (im *Image) Resize(segmentSize uint32) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.settings.SegmentSize = segmentSize
}

// Shrunk returns by how many bytes the records have decreased since the last capture. Their space is not free before
// the next one.
func (im *Image) Shrunk() int64 {
	im.mu.RLock()
	defer im.mu.RUnlock()
	return int64(max(im.peak, im.bytes) - im.bytes)
}

// segmentDamage is damage found in a segment.
type segmentDamage struct {
	storage.Damage
	segment *segment.Segment
}

// Damage returns the damage that was found when the image was loaded, except in segments that were removed since.
func (im *Image) Damage() []storage.Damage {
	im.mu.RLock()
	defer im.mu.RUnlock()
	var list []storage.Damage
	for _, d := range im.damage {
		if l := im.logs[d.Log]; l != nil && slices.Contains(l.segments, d.segment) {
			list = append(list, d.Damage)
		}
	}
	return list
}

// Cut records that a log has lost its end. It ignores an unknown log.
func (im *Image) Cut(id storage.LogID, bytes uint64, acknowledged bool) {
	im.mu.Lock()
	defer im.mu.Unlock()
	l := im.logs[id]
	if l == nil {
		return
	}
	if l.cut == nil {
		l.cut = &storage.Cut{After: l.last}
	}
	l.cut.Bytes += bytes
	l.cut.Acknowledged = l.cut.Acknowledged || acknowledged
}

// Files returns the IDs of the segment files that the image needs.
func (im *Image) Files() map[uint64]bool {
	im.mu.RLock()
	defer im.mu.RUnlock()
	used := make(map[uint64]bool)
	for _, l := range im.logs {
		for _, s := range l.segments {
			if s.File != 0 {
				used[s.File] = true
			}
		}
	}
	return used
}

// Apply applies the frames of a group, one for each batch. last identifies the last batch, and after is the journal
// position that follows the group. If the offsets for its removals cannot be read, nothing of it is applied.
func (im *Image) Apply(frames []byte, batches int, last Applied, after journal.Position) error {
	im.mu.Lock()
	defer im.mu.Unlock()
	defer im.unpinOffsets()
	if err := eachOp(frames, batches, frame.ReadKnown, im.pinOffsets, func() {}); err != nil {
		return err
	}
	if err := eachOp(frames, batches, frame.Read, im.applyOp, func() {}); err != nil {
		return err
	}
	for file := range im.detached { // their logs were dropped by the same group
		im.retired = append(im.retired, file)
	}
	clear(im.detached)
	clear(im.placed)
	for _, l := range im.reserved {
		l.reserved = false
	}
	im.reserved = nil
	im.mark.Applied = last
	im.mark.Position = after
	if im.lowOnMemory() {
		im.changed.Broadcast()
	}
	return nil
}

// eachOp calls visit for each operation of the frames, and ended after each frame.
func eachOp(
	frames []byte, batches int, read func([]byte) frame.Reader, visit func(*frame.Op) error, ended func(),
) error {
	var op frame.Op
	for range batches {
		one, rest, err := frame.Cut(frames)
		if err != nil {
			return err
		}
		reader := read(one)
		for {
			more, err := reader.Next(&op)
			if err != nil {
				return err
			}
			if !more {
				break
			}
			if err := visit(&op); err != nil {
				return err
			}
		}
		ended()
		frames = rest
	}
	return nil
}

// applyOp applies one operation. Batches are validated when they are submitted, so an error here means that the journal
// does not match the image.
func (im *Image) applyOp(op *frame.Op) error {
	switch op.Kind {
	case storage.Put:
		im.put(&op.Document)
		return nil
	case storage.Delete:
		im.delete(string(op.Document.Key))
		return nil
	}
	l := im.logs[op.Log]
	if op.Kind == storage.Create && l == nil {
		im.insert(&log{id: op.Log, label: string(op.Label)})
		return nil
	}
	if l == nil || op.Kind == storage.Create {
		return fmt.Errorf("%w: %v of log %v", frame.ErrMalformed, op.Kind, op.Log)
	}
	im.uncount(l)
	defer im.recount(l)
	switch op.Kind {
	case storage.Drop:
		im.drop(l)
	case storage.Append:
		im.compactionDue = im.compactionDue || op.Compress && !l.compress
		l.compress = op.Compress
		if op.Records.Place != nil {
			return im.adopt(l, &op.Records)
		}
		return im.append(l, &op.Records)
	case storage.Remove:
		for r := range op.Ranges() {
			im.remove(l, r, op.Erase)
		}
	case storage.TruncateBefore:
		im.truncateBefore(l, op.Seq)
	case storage.TruncateAfter:
		im.truncateAfter(l, op.Seq)
	case storage.Repair:
		im.repair(l, &op.Records)
	case storage.Accept:
		l.cut = nil
	}
	return nil
}

func (im *Image) uncount(l *log) {
	im.peak = max(im.peak, im.bytes)
	im.records -= l.records
	im.bytes -= l.size
}

func (im *Image) recount(l *log) {
	im.records += l.records
	im.bytes += l.size
}

func (im *Image) insert(l *log) {
	im.logs[l.id] = l
	im.order.insert(l)
}

// newGeneration returns the ID for a new use of a segment file. It need not be secret, only different each time.
func newGeneration() uint64 { return rand.Uint64() }
