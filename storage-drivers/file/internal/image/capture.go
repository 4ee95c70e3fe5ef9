package image

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// Capture is a snapshot of the image between two groups. The caller makes it durable by calling Write, syncing the
// segment files, and storing Bytes in a checkpoint. It then calls Erase and Free.
type Capture struct {
	Mark     Mark
	image    *Image
	logs     []byte
	docs     []*storage.Document
	unsaved  []*segment.Segment
	uncut    []*segment.Segment
	erasures []erasure
	retired  []uint64
}

// Capture takes a snapshot of the image. If change is not nil, it may modify the snapshot's mark.
func (im *Image) Capture(change func(*Mark)) *Capture {
	im.mu.Lock()
	defer im.mu.Unlock()
	c := &Capture{Mark: im.mark, image: im}
	if change != nil {
		change(&c.Mark)
	}
	if im.remnants {
		c.uncut = im.clearRemnants()
	}
	inline := im.chooseInline()
	for s := range im.dirty {
		if inline[s] {
			continue // it stays dirty, so WriteBehind can still write it when memory is short
		}
		delete(im.dirty, s)
		before := s.Tail()
		s.Mark()
		im.buffered += int64(s.Tail() - before)
		if s.File == 0 {
			s.File = im.files.Take()
		}
		c.unsaved = append(c.unsaved, s)
		im.captured[s] = false
	}
	im.peak = 0
	c.logs = im.appendLogs(nil, inline)
	c.docs = make([]*storage.Document, 0, len(im.docs))
	im.keys.from(nil, func(d *storage.Document) bool {
		c.docs = append(c.docs, d)
		return true
	})
	c.erasures = im.erasures
	im.erasures = nil
	c.retired = im.retired
	im.retired = nil
	if len(c.retired) > 0 {
		im.files.SkipSync(c.retired)
	}
	return c
}

// Write writes the records that the segments had buffered.
func (c *Capture) Write() error {
	c.image.mu.Lock()
	defer c.image.mu.Unlock()
	for _, s := range c.unsaved {
		if err := c.image.flush(s); err != nil {
			return err
		}
		if retired := c.image.captured[s]; retired { // records appended during the write are never written
			c.image.buffered -= int64(s.Discard())
		}
		delete(c.image.captured, s)
	}
	c.image.changed.Broadcast()
	return nil
}

// Free recycles the files that only earlier captures need.
func (c *Capture) Free() { c.image.files.Recycle(c.retired) }

// Bytes encodes the capture for Load.
func (c *Capture) Bytes() []byte {
	m := &c.Mark
	size := len(c.logs) + 128
	for _, d := range c.docs {
		size += 32 + len(d.Key) + len(d.Value)
	}
	b := make([]byte, 0, size)
	closed := uint64(0)
	if m.Closed {
		closed = 1
	}
	for _, n := range []uint64{m.Epoch, m.Applied.Epoch, m.Applied.Number, m.Position.File, uint64(m.Position.Offset),
		m.Position.Epoch, m.Position.Number, m.Position.Entry, uint64(m.Position.Previous), closed} {
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendUvarint(b, uint64(len(c.erasures)))
	for _, e := range c.erasures {
		b = binary.LittleEndian.AppendUint64(b, e.generation)
		b = binary.AppendUvarint(b, e.file)
		b = binary.AppendUvarint(b, uint64(e.from))
		b = binary.AppendUvarint(b, uint64(e.to))
	}
	b = append(b, c.logs...)
	b = binary.AppendUvarint(b, uint64(len(c.docs)))
	for _, d := range c.docs {
		b = binary.AppendUvarint(b, d.Revision)
		b = binary.LittleEndian.AppendUint32(b, d.Sum)
		b = appendBytes(b, d.Key)
		b = appendBytes(b, d.Value)
	}
	return b
}

func appendBytes[B ~string | ~[]byte](b []byte, part B) []byte {
	b = binary.AppendUvarint(b, uint64(len(part)))
	return append(b, part...)
}

func (im *Image) appendLogs(b []byte, inline map[*segment.Segment]bool) []byte {
	b = binary.AppendUvarint(b, uint64(len(im.logs)))
	im.order.from(storage.LogID{}, func(l *log) bool {
		l.inlined = inline[l.open()]
		b = l.appendTo(b)
		return true
	})
	return b
}

// The flags of a log in a checkpoint.
const (
	logCut = 1 << iota
	logCutAcknowledged
	logCompress
)

func (l *log) flags() (flags byte) {
	switch {
	case l.cut == nil:
	case l.cut.Acknowledged:
		flags = logCutAcknowledged
	default:
		flags = logCut
	}
	if l.compress {
		flags |= logCompress
	}
	return flags
}

func (l *log) appendTo(b []byte) []byte {
	b = append(b, l.id[:]...)
	b = appendBytes(b, l.label)
	b = binary.AppendUvarint(b, l.last)
	b = append(b, l.flags())
	if l.cut != nil {
		b = binary.AppendUvarint(b, l.cut.After)
		b = binary.AppendUvarint(b, l.cut.Bytes)
	}
	b = binary.AppendUvarint(b, uint64(len(l.damage)))
	for _, r := range l.damage {
		b = binary.AppendUvarint(b, r.First)
		b = binary.AppendUvarint(b, r.Last)
	}
	kept := slices.Clone(l.segments)
	if l.inlined {
		b, kept = appendInline(b, kept)
	} else {
		b = binary.AppendUvarint(b, uint64(len(l.patches)))
		for _, seq := range slices.Sorted(maps.Keys(l.patches)) {
			b = binary.AppendUvarint(b, seq)
			b = appendBytes(b, l.patches[seq])
		}
	}
	kept = slices.DeleteFunc(kept, func(s *segment.Segment) bool { return s.End() == segment.Page })
	b = binary.AppendUvarint(b, uint64(len(kept)))
	for _, s := range kept {
		b = s.AppendState(b)
	}
	return b
}

// errCheckpoint means that a checkpoint is inconsistent although its checksum is valid.
var errCheckpoint = errors.New("malformed checkpoint")

// Load builds the image of a checkpoint. The image records any damage that is found.
func Load(settings Settings, files *segment.Files, content []byte) (*Image, error) {
	im := New(settings, files)
	d := varint.NewReader(content)
	im.mark = Mark{
		Epoch:   d.Uint(),
		Applied: Applied{d.Uint(), d.Uint()},
		Position: journal.Position{
			File: d.Uint(), Offset: int64(d.Uint()), Epoch: d.Uint(), Number: d.Uint(),
			Entry: d.Uint(), Previous: uint32(d.Uint()),
		},
		Closed: d.Uint() == 1,
	}
	im.settings.Seal = im.settings.Seal || !im.mark.Closed
	for range d.Uint() {
		e := erasure{generation: d.Fixed64(), file: d.Uint(), from: uint32(d.Uint()), to: uint32(d.Uint())}
		if d.Failed() || e.to < e.from {
			return nil, errCheckpoint
		}
		im.erasures = append(im.erasures, e)
	}
	for range d.Uint() {
		if d.Failed() {
			return nil, errCheckpoint
		}
		l, err := im.loadLog(&d)
		if err != nil {
			return nil, err
		}
		im.insert(l)
		im.recount(l)
	}
	for range d.Uint() {
		doc := &storage.Document{Revision: d.Uint(), Sum: d.Fixed32(), Key: d.Prefixed(), Value: d.Prefixed()}
		if d.Failed() {
			return nil, errCheckpoint
		}
		im.keep(doc)
	}
	if d.Failed() || len(d.Rest()) > 0 {
		return nil, errCheckpoint
	}
	return im, nil
}

func (im *Image) loadLog(d *varint.Reader) (*log, error) {
	l := &log{}
	copy(l.id[:], d.Bytes(uint64(len(l.id))))
	l.label = string(d.Prefixed())
	l.last = d.Uint()
	flags := d.Uint()
	l.compress = flags&logCompress != 0
	if flags&(logCut|logCutAcknowledged) != 0 {
		l.cut = &storage.Cut{After: d.Uint(), Bytes: d.Uint(), Acknowledged: flags&logCutAcknowledged != 0}
	}
	for range d.Uint() {
		r := storage.Range{First: d.Uint(), Last: d.Uint()}
		if d.Failed() || r.Last < r.First {
			return nil, errCheckpoint
		}
		l.damage.Add(r)
	}
	for range d.Uint() {
		if l.patches == nil {
			l.patches = make(map[uint64][]byte)
		}
		seq := d.Uint()
		l.patches[seq] = d.Prefixed()
		if d.Failed() {
			return nil, errCheckpoint
		}
	}
	for range d.Uint() {
		if d.Failed() {
			return nil, errCheckpoint
		}
		head := segment.Head{Store: im.settings.Store, Log: l.id}
		s, rest, err := segment.Restore(head, im.settings.SegmentSize, d.Rest())
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errCheckpoint, err)
		}
		*d = varint.NewReader(rest)
		if open := l.open(); open != nil && open.File == 0 {
			im.seal(l, open, open.Tail()) // a version without inline segments has appended another segment
		}
		if s.Lost && s.File == 0 {
			if err := im.loadInline(l, s); err != nil {
				return nil, err
			}
			continue
		}
		im.files.Known(s.File)
		s.Sealed = s.Sealed || im.settings.Seal
		s.SealIfLarge(im.files)
		im.compactionDue = im.compactionDue || s.Sealed && im.mustRewrite(l, s)
		l.segments = append(l.segments, s)
		l.records += uint64(s.Count())
		l.size += s.Bytes()
		if err := im.loadSegment(l, s); err != nil {
			return nil, err
		}
	}
	im.sweep(l) // a lost segment counts as sealed, and may be the empty one that was open
	im.recheckDamage(l)
	return l, nil
}

// loadSegment reads a segment's index. If the segment is lost, it marks its records as damaged.
func (im *Image) loadSegment(l *log, s *segment.Segment) error {
	if s.Lost {
		im.reload(l, len(l.segments)-1)
		return nil
	}
	err := s.Load(im.files)
	if err == nil {
		return nil
	}
	if !errors.Is(err, segment.ErrDamaged) {
		return fmt.Errorf("reading %s: %w", im.files.Place(s.File), err)
	}
	im.noteDamage(l, s, err)
	return nil
}

// noteDamage records why a segment's index was rebuilt, or why the segment is lost.
func (im *Image) noteDamage(l *log, s *segment.Segment, err error) storage.Damage {
	found := storage.Damage{Log: l.id, Where: im.files.Place(s.File), Why: err.Error(), Bytes: s.Bytes()}
	if first, ok := s.First(); ok {
		found.Range = storage.Range{First: first, Last: s.Last()}
	}
	if s.Lost {
		s.Sealed = true
		found.Acknowledged = true
		found.Missing = s.Missing
		s.Ascend(0, func(p segment.Place) bool {
			if l.patches[p.Seq] == nil {
				l.damage.Add(storage.Range{First: p.Seq, Last: p.Seq})
			}
			return true
		})
	}
	im.damage = append(im.damage, segmentDamage{found, s})
	return found
}
