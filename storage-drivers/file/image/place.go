package image

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/frame"
	"github.com/trellismq/trellis/storage-drivers/file/segment"
)

// Placed is what Place has found worth it.
type Placed struct {
	Bytes int           // of records
	Rows  *segment.Rows // on their way; nil if there are none
}

// placing is a log to which a group appends so much that it is worth being placed.
type placing struct {
	log     *log
	bytes   int
	segment *segment.Segment // where it goes on; nil if a new one has to be begun
	row     *segment.Row     // the open one
}

// Place begins to write records where they will stay, in the segments of their logs: those of logs to which a group appends that many bytes at least. To a
// buffer it appends the frames as the journal needs them then, which say where these records are. Nobody sees them until that is applied, which must wait for
// the rows; the next group must come after. The frames must stay until then, and are of no use any more. Without any such log nothing is done.
func (im *Image) Place(frames []byte, batches, least int, journal []byte, durable bool) ([]byte, Placed, error) {
	logs, err := im.heavy(frames, batches, least)
	if err != nil || len(logs) == 0 {
		return journal, Placed{}, err
	}
	journal, rows, err := im.reserve(frames, batches, logs, journal)
	if err != nil {
		return journal, Placed{}, err
	}
	placed := Placed{Rows: im.files.Rows(durable)}
	for _, p := range logs {
		placed.Bytes += p.bytes
	}
	for _, row := range rows {
		placed.Rows.Begin(row)
	}
	return journal, placed, nil
}

// heavy finds the logs to which frames append that many bytes.
func (im *Image) heavy(frames []byte, batches, least int) (map[storage.LogID]*placing, error) {
	logs := make(map[storage.LogID]*placing)
	err := eachOp(frames, batches, frame.ReadKnown, func(op *frame.Op) error {
		if op.Kind == storage.Append {
			p := logs[op.Log]
			if p == nil {
				p = &placing{}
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

// reserve makes room for the records of logs, and writes down where.
func (im *Image) reserve(frames []byte, batches int, logs map[storage.LogID]*placing, journal []byte) ([]byte, []*segment.Row, error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if err := im.drain(logs); err != nil {
		return journal, nil, err
	}
	for _, p := range logs {
		p.log.placing = true
		im.placing = append(im.placing, p.log)
	}
	var rows []*segment.Row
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
				p.segment = im.detach(op.Log)
			}
			if p.row == nil {
				p.row = p.segment.Row()
				rows = append(rows, p.row)
			}
			var records frame.Records
			records, rest = rest.Split(p.segment.Room())
			at := frame.Place{File: p.segment.File, Life: p.segment.Life, Offset: p.row.Add(records.Content())}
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
	return journal[:start], rows, err
}

func (p *placing) close() {
	if p.row != nil {
		p.row.Close()
		p.row = nil
	}
}

// drain sees that nothing waits for being written at the ends of logs, and that these are the ends of pages. It is called with mu locked, and lets go of it while it writes.
func (im *Image) drain(logs map[storage.LogID]*placing) error {
	for again := true; again; {
		again = false
		for _, p := range logs {
			s := p.log.open()
			p.segment = s
			if s == nil || s.Tail() == 0 && s.End()%segment.Page == 0 {
				continue
			}
			before := s.Tail()
			s.Mark()
			im.held += int64(s.Tail() - before)
			if err := im.flush(s); err != nil {
				return err
			}
			again = true // a capture may have added something to another one meanwhile
		}
	}
	return nil
}

// detach begins a segment that is not part of its log before something in it is adopted.
func (im *Image) detach(id storage.LogID) *segment.Segment {
	head := segment.Head{Store: im.settings.Store, Log: id, File: im.files.Take(), Life: newLife()}
	s := segment.New(head, im.settings.SegmentSize)
	im.detached[s.File] = s
	return s
}

// adopt adds records that were placed to their log.
func (im *Image) adopt(l *log, records *frame.Records) error {
	at := records.Place
	s := l.open()
	if s == nil || s.File != at.File || s.Life != at.Life {
		next := im.detached[at.File]
		if next == nil || next.Life != at.Life {
			return im.bringBack(l, records)
		}
		delete(im.detached, at.File)
		if s != nil {
			im.seal(l, s, s.Tail())
		}
		l.segments = append(l.segments, next)
		s = next
	}
	if !s.Adopt(at.Offset, records) {
		return fmt.Errorf("%w: no records of log %v at %d of %s", frame.ErrMalformed, l.id, at.Offset, im.files.Place(at.File))
	}
	l.last = records.Last()
	l.records += uint64(records.Count)
	l.size += uint64(records.Bytes() - records.Count*frame.HeaderSize)
	im.dirty[s] = struct{}{}
	return nil
}

// bringBack appends placed records to a log as if the frame had them. That is what a replay does: the segments that it begins with are older, and
// may lose power before they are written down again.
func (im *Image) bringBack(l *log, records *frame.Records) error {
	content, err := im.readPlaced(records)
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
			lost = lost.add(storage.Range{First: seq, Last: seq})
		}
		rest = rest[size:]
	}
	if err := im.append(l, records.With(content)); err != nil {
		return err
	}
	for _, r := range lost {
		im.doubtful = true
		l.damage = l.damage.add(r)
		im.damage = append(im.damage, segmentDamage{storage.Damage{
			Log: l.id, Range: r, Where: fmt.Sprintf("%s from %d on", im.files.Place(at.File), at.Offset), Why: "checksum", Acknowledged: true,
		}, l.open()})
	}
	return nil
}

// readPlaced reads the bytes of placed records. What is not there is zero.
func (im *Image) readPlaced(records *frame.Records) ([]byte, error) {
	content := make([]byte, records.Bytes())
	at := records.Place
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

// Doubtful tells, once, whether records that were applied are not where they should be.
func (im *Image) Doubtful() bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	doubtful := im.doubtful
	im.doubtful = false
	return doubtful
}
