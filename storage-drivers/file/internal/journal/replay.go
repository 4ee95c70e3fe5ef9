package journal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// Group is a group that Replay has read. Frames is valid only during the callback.
type Group struct {
	Number  uint64
	First   uint64 // number of the first batch
	Batches int
	Frames  []byte
	After   Position // the position of the next group
}

// End says where a replay ended, and why.
type End struct {
	At    Position
	Where string // the file and offset, for messages
	Why   string // empty if the journal simply ends there
	Bytes int64  // in groups that were found but are lost
	// Acknowledged means that the lost groups had been durable. Otherwise they are the remainder of an interrupted
	// write.
	Acknowledged bool
	Durable      uint64   // number of the last group known to have been durable; the limit, if that ended the replay
	Absent       string   // the name of the file at which it ended, if that is absent or cut off
	Files        []uint64 // IDs of the files that the replay entered
}

// Replay passes the groups from a position up to the number limit to apply. It passes the frames of groups that are
// lost, but at least partly readable, to lost.
func Replay(
	d disk.Disk, dir string, store Store, from Position, limit uint64,
	apply func(*Group) error, lost func(frames []byte),
) (End, error) {
	p := &replay{disk: d, dir: dir, store: store, at: from, lost: lost}
	defer p.close()
	for p.at.Number <= limit {
		group, err := p.next()
		if err != nil {
			return End{}, err
		}
		if group == nil {
			return p.end()
		}
		if group.Batches == 0 {
			continue
		}
		if err := apply(group); err != nil {
			return End{}, err
		}
	}
	return End{At: p.at, Files: p.files, Durable: limit}, nil
}

// Empty reports whether no file holds a group, not even an obsolete one.
func Empty(d disk.Disk, dir string) (bool, error) {
	entries, err := d.List(dir)
	if err != nil {
		return false, fmt.Errorf("journal: %w", err)
	}
	for _, entry := range entries {
		var head [HeaderSize]byte
		f, err := d.Open(path.Join(dir, entry.Name), disk.ReadOnly)
		if err != nil {
			return false, fmt.Errorf("journal: %w", err)
		}
		n, err := readAt(f, head[:], Page)
		if err = errors.Join(err, f.Close()); err != nil {
			return false, fmt.Errorf("journal: %w", err)
		}
		if _, ok := parseHeader(head[:n]); ok {
			return false, nil
		}
	}
	return true, nil
}

// LastEpoch returns the latest epoch that has a group in the files, or 0. Each epoch begins at the start of a file.
func LastEpoch(d disk.Disk, dir string, store Store) (uint64, error) {
	var last uint64
	err := eachFile(d, dir, store, func(f *file) error {
		h, _, err := (&replay{file: f, at: Position{Offset: Page}}).load() // Trim may have cut off the body
		last = max(last, h.epoch)
		return err
	})
	return last, err
}

// eachFile opens the files of a journal for reading, one at a time. It skips those with an invalid header.
func eachFile(d disk.Disk, dir string, store Store, visit func(*file) error) error {
	entries, err := d.List(dir)
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	for _, entry := range entries {
		id, ok := fileID(entry.Name)
		if !ok {
			continue
		}
		f, err := openFile(d, dir, store, id, disk.ReadOnly)
		if errors.Is(err, errIdentity) {
			continue
		}
		if err == nil {
			err = errors.Join(visit(f), f.Close())
		}
		if err != nil {
			return fmt.Errorf("journal: %w", err)
		}
	}
	return nil
}

// replay is one pass along the chain of groups.
type replay struct {
	disk   disk.Disk
	dir    string
	store  Store
	at     Position
	lost   func(frames []byte)
	file   *file
	buf    []byte
	group  Group
	files  []uint64
	size   int64  // the least length that the file must have
	why    string // why the file cannot be used
	absent bool   // it does not exist, or lacks its header

	durable uint64 // number of the last group that later ones record as durable
}

func (p *replay) close() {
	if p.file != nil {
		p.file.Close() // it was only read
		p.file = nil
	}
}

// next reads the group at the position, or returns nil if there is none.
func (p *replay) next() (*Group, error) {
	h, intact, err := p.load()
	if err != nil || !intact || !h.follows(p.at) {
		return nil, err
	}
	p.size = max(p.size, int64(h.pages)*Page)
	p.durable = max(p.durable, h.durable)
	p.at.Number++
	p.at.Previous = h.sum
	p.at.Offset += padded(int(h.length))
	p.group = Group{Number: h.number, First: h.first, Batches: int(h.batches), Frames: p.buf[HeaderSize:][:h.length]}
	if h.kind == kindSwitch {
		p.close()
		p.at.File = h.first
		p.at.Offset = Page
		p.at.Entry = p.at.Number
		p.group.Batches = 0
	}
	p.group.After = p.at
	return &p.group, nil
}

// enter opens the file of the position. It reports false if the file is missing or invalid.
func (p *replay) enter() (bool, error) {
	if p.file != nil {
		return true, nil
	}
	p.files = append(p.files, p.at.File)
	f, err := openFile(p.disk, p.dir, p.store, p.at.File, disk.ReadOnly)
	if err == nil && (f.epoch != p.at.Epoch || f.entry != p.at.Entry) {
		err = errors.Join(fmt.Errorf("%w: it is an older or newer copy", errIdentity), f.Close())
	}
	switch {
	case errors.Is(err, errIdentity), errors.Is(err, fs.ErrNotExist):
		p.why = err.Error()
		p.absent = errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoHeader)
		return false, nil
	case err != nil:
		return false, fmt.Errorf("journal: %w", err)
	}
	p.file = f
	p.size = f.durable.Load()
	return true, nil
}

// load reads the group at the position, and reports whether it is intact. It returns a valid header even if the body is
// not.
func (p *replay) load() (h header, intact bool, err error) {
	if ok, err := p.enter(); !ok {
		return h, false, err
	}
	p.buffer(Page)
	n, err := readAt(p.file, p.buf, p.at.Offset)
	if err != nil {
		return h, false, err
	}
	h, ok := parseHeader(p.buf[:n])
	if !ok {
		return header{}, false, nil
	}
	if p.at.Offset+padded(int(h.length)) > p.file.written {
		return h, false, nil
	}
	if rest := padded(int(h.length)) - Page; rest > 0 {
		p.buffer(int(Page + rest))
		n, err = readAt(p.file, p.buf[Page:], p.at.Offset+Page)
		if err != nil || n < int(rest) {
			return h, false, err
		}
	}
	body := p.buf[HeaderSize:][:h.length]
	return h, crc32.Checksum(body, castagnoli) == h.bodySum, nil
}

// buffer resizes the buffer to n bytes and keeps its first page.
func (p *replay) buffer(n int) {
	if cap(p.buf) < n {
		p.buf = append(make([]byte, 0, max(n, int(min(1<<20, p.file.written)))), p.buf...)
	}
	p.buf = p.buf[:n]
}

// readAt is ReadAt without io.EOF.
func readAt(f io.ReaderAt, b []byte, off int64) (int, error) {
	n, err := f.ReadAt(b, off)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// end determines why there is no next group.
func (p *replay) end() (End, error) {
	end := End{At: p.at, Files: p.files, Durable: p.durable}
	end.Where = fmt.Sprintf("%s at %d", p.disk.Place(fileName(p.dir, p.at.File)), p.at.Offset)
	if p.absent {
		end.Absent = fileName(p.dir, p.at.File)
	}
	if p.why != "" {
		end.Why = p.why
		end.Acknowledged = true
		return end, p.scanOtherFiles(&end)
	}
	h, _, err := p.load()
	if err != nil {
		return end, err
	}
	if h.follows(p.at) {
		p.size = max(p.size, int64(h.pages)*Page)
		end.Why = fmt.Sprintf("group %d is incomplete", p.at.Number)
		end.Bytes = int64(h.length)
		p.lost(p.buf[min(HeaderSize, len(p.buf)):min(HeaderSize+int(h.length), len(p.buf))])
	}
	if err := p.scanRest(&end); err != nil {
		return end, err
	}
	if p.file.written < p.size {
		end.Absent = fileName(p.dir, p.at.File)
		end.Acknowledged = true
		end.Why = fmt.Sprintf("the file has %d bytes, and had %d", p.file.written, p.size)
	}
	return end, p.scanOtherFiles(&end)
}

// scanRest examines the rest of the file: groups that were written later record what had been durable.
func (p *replay) scanRest(end *End) error {
	step := min(1<<20, p.file.written)
	chunk := make([]byte, step)
	from := *p // a copy, which reads at offsets outside the chain
	for off := p.at.Offset; off < p.file.written; off += step {
		n, err := readAt(p.file, chunk, off)
		if err != nil {
			return err
		}
		for page := 0; page+HeaderSize <= n; page += Page {
			h, ok := parseHeader(chunk[page:n])
			if !ok || !end.observe(&h) {
				continue
			}
			from.at.Offset = off + int64(page)
			if _, intact, err := from.load(); err != nil {
				return err
			} else if intact && h.kind == kindFrames {
				end.Bytes += int64(h.length)
				p.lost(from.buf[HeaderSize:][:h.length])
			}
		}
	}
	return nil
}

// observe updates the end with what a header records as durable. It reports whether the header belongs to a later group
// of the same epoch.
func (e *End) observe(h *header) bool {
	if h.epoch != e.At.Epoch {
		return false
	}
	e.Durable = max(e.Durable, h.durable)
	later := h.number > e.At.Number
	if later && h.durable >= e.At.Number {
		e.Acknowledged = true
		e.Why = fmt.Sprintf("group %d is missing, but had been durable when group %d was written",
			e.At.Number, h.number)
	}
	return later
}

// scanOtherFiles examines the files in which the chain has continued. The first group of such a file may have been
// written before the previous file was durable, so all groups count.
func (p *replay) scanOtherFiles(end *End) error {
	return eachFile(p.disk, p.dir, p.store, func(f *file) error {
		if f.id == end.At.File {
			return nil
		}
		other := &replay{file: f, at: Position{Offset: Page}, lost: p.lost}
		first, _, err := other.load()
		if err != nil || !end.observe(&first) {
			return err
		}
		return other.scanRest(end)
	})
}
