package journal

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// Group is a group as Replay finds it. Frames are valid during the call only.
type Group struct {
	Number  uint64
	First   uint64 // number of the first batch
	Batches int
	Frames  []byte
	After   Position // where the next one goes
}

// End is where a replay ended, and why.
type End struct {
	At    Position
	Where string // the file and offset, for people
	Why   string // empty: nothing was there
	Bytes int64  // of groups that were there and are lost
	// Acknowledged: what is lost had been durable. Otherwise it is the remainder of a
	// group that never was whole.
	Acknowledged bool
	Durable      uint64   // number of the last group that is known to have been durable; the limit, if that ended the replay
	Files        []uint64 // that the replay went through
}

// Replay hands over the groups from a position on, up to the one with the number limit. Those
// which are lost but can be read, at least in part, go to lost.
func Replay(d disk.Disk, dir string, store Store, from Position, limit uint64, apply func(*Group) error, lost func(frames []byte)) (End, error) {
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

// Empty tells whether no file holds a group, not even one that is not needed any more.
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

// LastEpoch is the latest epoch that has a group in the files; 0 if there is none. Each epoch begins at the beginning of a file.
func LastEpoch(d disk.Disk, dir string, store Store) (uint64, error) {
	var last uint64
	err := eachFile(d, dir, store, func(f *file) error {
		h, _, err := (&replay{file: f, at: Position{Offset: Page}}).load() // Trim may have cut the group's body off
		last = max(last, h.epoch)
		return err
	})
	return last, err
}

// eachFile opens the files of a journal for reading, one after the other. Those that are not what they should be are left out.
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

// replay is one walk along the row of groups.
type replay struct {
	disk  disk.Disk
	dir   string
	store Store
	at    Position
	lost  func(frames []byte)
	file  *file
	buf   []byte
	group Group
	files []uint64
	size  int64  // that the file must have
	why   string // the file could not be used

	durable uint64 // number of the last group that others say was durable
}

func (p *replay) close() {
	if p.file != nil {
		p.file.Close() // it was read only
		p.file = nil
	}
}

// next reads the group at the position, nil if it is not there.
func (p *replay) next() (*Group, error) {
	h, whole, err := p.load()
	if err != nil || !whole || !h.follows(p.at) {
		return nil, err
	}
	p.size = max(p.size, int64(h.pages)*Page)
	p.durable = max(p.durable, h.durable)
	p.at.Number++
	p.at.Previous = h.sum
	p.at.Offset += padded(int(h.length))
	p.group = Group{Number: h.number, First: h.first, Batches: int(h.batches), Frames: p.buf[HeaderSize:][:h.length]}
	if h.kind == kindTurn {
		p.close()
		p.at.File = h.first
		p.at.Offset = Page
		p.at.Entry = p.at.Number
		p.group.Batches = 0
	}
	p.group.After = p.at
	return &p.group, nil
}

// enter opens the file of the position. It reports false if the file is of no use.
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
		return false, nil
	case err != nil:
		return false, fmt.Errorf("journal: %w", err)
	}
	p.file = f
	p.size = f.durable
	return true, nil
}

// load reads what is at the position, and tells whether it is a group that is whole. A header that is
// right is returned also if the rest is not.
func (p *replay) load() (h header, whole bool, err error) {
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

// buffer makes the buffer n bytes long and keeps its first page.
func (p *replay) buffer(n int) {
	if cap(p.buf) < n {
		p.buf = append(make([]byte, 0, max(n, int(min(1<<20, p.file.written)))), p.buf...)
	}
	p.buf = p.buf[:n]
}

// readAt reads as much as there is.
func readAt(f io.ReaderAt, b []byte, off int64) (int, error) {
	n, err := f.ReadAt(b, off)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// end finds out why there is no next group.
func (p *replay) end() (End, error) {
	end := End{At: p.at, Files: p.files, Durable: p.durable, Where: fmt.Sprintf("%s at %d", p.disk.Place(fileName(p.dir, p.at.File)), p.at.Offset)}
	if p.why != "" {
		end.Why = p.why
		end.Acknowledged = true
		return end, p.elsewhere(&end)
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
	if err := p.behind(&end); err != nil {
		return end, err
	}
	if p.file.written < p.size {
		end.Acknowledged = true
		end.Why = fmt.Sprintf("the file has %d bytes, and had %d", p.file.written, p.size)
	}
	return end, p.elsewhere(&end)
}

// behind looks at what follows in the file: groups that were written later tell what had been durable.
func (p *replay) behind(end *End) error {
	step := min(1<<20, p.file.written)
	chunk := make([]byte, step)
	from := *p // the walk goes on from places that are not in the row
	for off := p.at.Offset; off < p.file.written; off += step {
		n, err := readAt(p.file, chunk, off)
		if err != nil {
			return err
		}
		for page := 0; page+HeaderSize <= n; page += Page {
			h, ok := parseHeader(chunk[page:n])
			if !ok || !end.concerns(&h) {
				continue
			}
			from.at.Offset = off + int64(page)
			if _, whole, err := from.load(); err != nil {
				return err
			} else if whole && h.kind == kindFrames {
				end.Bytes += int64(h.length)
				p.lost(from.buf[HeaderSize:][:h.length])
			}
		}
	}
	return nil
}

// concerns notes what the header of a later group tells about the end, if it is one.
func (e *End) concerns(h *header) bool {
	if h.epoch != e.At.Epoch {
		return false
	}
	e.Durable = max(e.Durable, h.durable)
	later := h.number > e.At.Number
	if later && h.durable >= e.At.Number {
		e.Acknowledged = true
		e.Why = fmt.Sprintf("group %d is missing, but had been durable when group %d was written", e.At.Number, h.number)
	}
	return later
}

// elsewhere looks at the first group of the other files.
func (p *replay) elsewhere(end *End) error {
	return eachFile(p.disk, p.dir, p.store, func(f *file) error {
		if f.id == end.At.File {
			return nil
		}
		other := &replay{file: f, at: Position{Offset: Page}}
		h, whole, err := other.load()
		if err == nil && whole && end.concerns(&h) && h.kind == kindFrames {
			end.Bytes += int64(h.length)
			p.lost(bytes.Clone(other.buf[HeaderSize:][:h.length]))
		}
		return err
	})
}
