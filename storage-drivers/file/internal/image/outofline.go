package image

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// Placed describes the out-of-line writes that Place has started.
type Placed struct {
	Bytes int           // of records
	Rows  *segment.Rows // the writes in flight; nil if there are none
}

// largeAppend is a log to which a group appends enough to store the records out of line.
type largeAppend struct {
	log     *log
	bytes   int
	segment *segment.Segment // takes the next records; nil if a new one must be begun
	extent  *segment.Row     // the open extent
}

// Place starts to write records out of line, directly to their segments, for each log to which a group appends at least
// least bytes. It appends the frames for the journal, which hold the locations of those records, to a buffer. Without
// such a log it does nothing, and neither does it if the process cannot spare the descriptors, because the files stay
// open until they are synced. If syncs are rare, it also does nothing while the directory needs a sync first.
//
// Readers see the records when the journal frames are applied. That must wait for the writes, and precede the next
// group. The caller must keep the original frames until then, and cannot use them afterwards.
func (im *Image) Place(frames []byte, batches, least int, journal []byte, durable bool) ([]byte, Placed, error) {
	logs, err := im.findLargeAppends(frames, batches, least)
	if err != nil || len(logs) == 0 {
		return journal, Placed{}, err
	}
	if !descriptors.Available(filesOf(logs, im.settings.SegmentSize)) {
		return journal, Placed{}, nil
	}
	journal, extents, err := im.reserve(frames, batches, logs, journal, durable)
	if err == nil && extents == nil {
		return journal, Placed{}, nil
	}
	if err == nil {
		err = im.files.Link(extents, durable)
	}
	if err != nil {
		return journal, Placed{}, err
	}
	placed := Placed{Rows: im.files.Rows(durable)}
	for _, p := range logs {
		placed.Bytes += p.bytes
	}
	for _, extent := range extents {
		placed.Rows.Begin(extent)
	}
	return journal, placed, nil
}

// filesOf estimates how many files the records of logs are written to.
func filesOf(logs map[storage.LogID]*largeAppend, segmentSize uint32) (files int) {
	for _, p := range logs {
		files += 1 + p.bytes/int(segmentSize)
	}
	return files
}

// findLargeAppends finds the logs to which frames append at least least bytes.
func (im *Image) findLargeAppends(frames []byte, batches, least int) (map[storage.LogID]*largeAppend, error) {
	logs := make(map[storage.LogID]*largeAppend)
	err := eachOp(frames, batches, frame.ReadKnown, func(op *frame.Op) error {
		if op.Kind == storage.Append {
			p := logs[op.Log]
			if p == nil {
				p = &largeAppend{}
				logs[op.Log] = p
			}
			p.bytes += op.Records.Bytes()
		}
		return nil
	}, func() {})
	im.mu.RLock()
	defer im.mu.RUnlock()
	for id, p := range logs {
		p.log = im.logs[id]
		if p.log == nil || p.bytes < least {
			delete(logs, id)
		}
	}
	return logs, err
}

// reserve allocates segment space for the records of logs, and appends frames with their locations to journal.
func (im *Image) reserve(
	frames []byte, batches int, logs map[storage.LogID]*largeAppend, journal []byte, durable bool,
) ([]byte, []*segment.Row, error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if err := im.flushAligned(logs); err != nil {
		return journal, nil, err
	}
	if im.settings.RareSyncs && !linkable(im.files, logs, im.settings.SegmentSize) {
		return journal, nil, nil
	}
	for _, p := range logs {
		p.log.reserved = true
		im.reserved = append(im.reserved, p.log)
	}
	var extents []*segment.Row
	journal, start := frame.Begin(journal)
	err := eachOp(frames, batches, frame.ReadKnown, func(op *frame.Op) error {
		p := logs[op.Log]
		if op.Kind != storage.Append || p == nil {
			journal = append(journal, op.Raw()...)
			return nil
		}
		for rest := op.Records; rest.Count > 0; {
			if size, _ := frame.RecordSize(rest.Content()); p.segment == nil || p.segment.Full(size) {
				p.close()
				p.segment = im.detach(p.log)
			}
			if p.extent == nil {
				p.extent = p.segment.Row()
				p.extent.Uncached = im.removedUnread(p.log)
				extents = append(extents, p.extent)
			}
			var records frame.Records
			records, rest = rest.Split(p.segment.Room())
			at := frame.Place{File: p.segment.File, Life: p.segment.Life, Offset: p.extent.Add(records.Content())}
			at.Linked = true
			at.HeaderSynced = durable
			im.placed[at] = records.Content()
			journal = frame.AppendPlaced(journal, op, &records, at)
		}
		return nil
	}, func() {
		frame.End(journal, start)
		journal, start = frame.Begin(journal)
	})
	for _, p := range logs {
		p.close()
	}
	return journal[:start], extents, err
}

// linkable reports whether the files for the records of logs are durable in the directory. The number of new files is
// an estimate; if it is too low, Link waits for a sync.
func linkable(files *segment.Files, logs map[storage.LogID]*largeAppend, segmentSize uint32) bool {
	var open []uint64
	more := 0
	for _, p := range logs {
		room := 0
		if p.segment != nil {
			open = append(open, p.segment.File)
			room = p.segment.Room()
		}
		if p.bytes > room {
			more += 1 + p.bytes/int(segmentSize-segment.Page)
		}
	}
	return files.Linkable(open, more)
}

func (p *largeAppend) close() {
	if p.extent != nil {
		p.extent.Close()
		p.extent = nil
	}
}

// flushAligned writes the buffers of the logs' open segments, so that each ends at a page boundary. The caller holds
// mu, which is released during the writes.
func (im *Image) flushAligned(logs map[storage.LogID]*largeAppend) error {
	for again := true; again; {
		again = false
		for _, p := range logs {
			s := p.log.open()
			if s != nil && im.outgrown(p.log, s) {
				s = nil
			}
			p.segment = s
			if s == nil || s.Tail() == 0 && s.End()%segment.Page == 0 {
				continue
			}
			before := s.Tail()
			s.Mark()
			im.buffered += int64(s.Tail() - before)
			if s.File == 0 {
				s.File = im.takeFile(p.log)
			}
			if err := im.flush(s); err != nil {
				return err
			}
			again = true // a capture may have added to another segment meanwhile
		}
	}
	return nil
}

// detach begins a segment that joins its log only when its first records are adopted.
func (im *Image) detach(l *log) *segment.Segment {
	head := segment.Head{Store: im.settings.Store, Log: l.id, File: im.takeFile(l), Life: newGeneration()}
	s := segment.New(head, im.settings.SegmentSize)
	im.detached[s.File] = s
	return s
}

// adopt adds out-of-line records to their log.
func (im *Image) adopt(l *log, records *frame.Records) error {
	at := records.Place
	s := l.open()
	if s == nil || s.File != at.File || s.Life != at.Life {
		next := im.detached[at.File]
		if next == nil || next.Life != at.Life {
			return im.replayOutOfLine(l, records)
		}
		delete(im.detached, at.File)
		if s != nil {
			im.seal(l, s, s.Tail())
		}
		l.segments = append(l.segments, next)
		s = next
	}
	if !s.Adopt(at.Offset, records) {
		return fmt.Errorf("%w: no records of log %v at %d of %s",
			frame.ErrMalformed, l.id, at.Offset, im.files.Place(at.File))
	}
	l.last = records.Last()
	l.outOfLine = true
	l.unread.Add(uint64(records.Bytes()))
	l.records += uint64(records.Count)
	l.size += uint64(records.Bytes() - records.Count*frame.HeaderSize)
	im.dirty[s] = struct{}{}
	return nil
}

// replayOutOfLine reads out-of-line records and appends them to a log as if they were in the frame. A replay does this
// because the segments that it starts from are older, and power may be lost again before a new checkpoint lists them.
func (im *Image) replayOutOfLine(l *log, records *frame.Records) error {
	content, err := im.readOutOfLine(records)
	if err != nil {
		return err
	}
	at := records.Place
	head := segment.Head{Life: at.Life}
	var lost ranges
	rest := content
	for seq, size := range records.Sizes() {
		var r storage.Record
		if frame.Parse(rest[:size:size], seq, head.Salt(), &r) {
			frame.Salt(rest, head.Salt())
		} else {
			frame.Damage(rest[:size], seq)
			lost.Add(storage.Range{First: seq, Last: seq})
		}
		rest = rest[size:]
	}
	if err := im.append(l, records.With(content)); err != nil {
		return err
	}
	for _, r := range lost {
		im.missingRecords = im.missingRecords || !slices.Contains(im.givenUp, at.File)
		l.damage.Add(r)
		im.damage = append(im.damage, segmentDamage{storage.Damage{
			Log: l.id, Range: r, Where: fmt.Sprintf("%s from %d on", im.files.Place(at.File), at.Offset),
			Why: "checksum", Acknowledged: true,
		}, l.open()})
	}
	return nil
}

// readOutOfLine reads the bytes of out-of-line records. Missing bytes are zero. Those of a live group come from memory,
// because a read error would leave the group half applied.
func (im *Image) readOutOfLine(records *frame.Records) ([]byte, error) {
	content := make([]byte, records.Bytes())
	at := records.Place
	if placed, ok := im.placed[*at]; ok {
		copy(content, placed)
		return content, nil
	}
	file, err := im.files.Use(at.File, disk.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return content, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", im.files.Place(at.File), err)
	}
	n, err := file.ReadAt(content, int64(at.Offset))
	if errors.Is(err, io.EOF) {
		err = nil
	}
	clear(content[n:])
	if err = errors.Join(err, im.files.Done(file)); err != nil {
		return nil, fmt.Errorf("reading %s: %w", im.files.Place(at.File), err)
	}
	return content, nil
}

// Doubtful reports, once, whether out-of-line records of an applied group were missing or damaged.
func (im *Image) Doubtful() bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	missingRecords := im.missingRecords
	im.missingRecords = false
	return missingRecords
}

// EachOutOfLine calls visit for the out-of-line appends of frames, with the offset at which their records end.
func EachOutOfLine(frames []byte, batches int, visit func(at *frame.Place, end int64)) error {
	return eachOp(frames, batches, frame.ReadKnown, func(op *frame.Op) error {
		if at := op.Records.Place; at != nil {
			visit(at, int64(at.Offset)+int64(op.Records.Bytes()))
		}
		return nil
	}, func() {})
}

// GiveUp makes a replay keep the out-of-line records of a file as damaged ones, so that their sequences stay in use.
func (im *Image) GiveUp(file uint64) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.givenUp = append(im.givenUp, file)
	im.files.Spend(file)
}
