package image

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/frame"
	"github.com/trellismq/trellis/storage-drivers/file/segment"
)

const (
	// pageBytes and pageRecords end a page where the query says nothing.
	pageBytes   = 256 << 10
	pageRecords = 8 << 10
	// windowBytes is how much of a file is read at once, unless a record is larger.
	windowBytes = 1 << 20
	// gapBytes is how much may be read in vain to read two records at once.
	gapBytes = 8 << 10
)

// item is a record that a page will have.
type item struct {
	place segment.Place
	salt  uint32
	bytes []byte // if it is in memory: a copy
	index uint64 // where the query goes on if the page ends before it
}

// page is what a read is about to do. Its memory is used again.
type page struct {
	log     *log
	items   []item
	files   []*segment.File // in use
	records int
	size    int
	more    bool
	next    uint64
	damage  error // the page would begin with it
}

var pages = sync.Pool{New: func() any { return new(page) }}

// Read fills a frame as storage.Store says.
func (im *Image) Read(q *storage.Query, f *storage.Frame) error {
	for {
		if err := im.read(q, f); !errors.Is(err, errMoved) {
			return err
		}
	}
}

// errMoved: a record was overwritten while it was read, and lies in another segment now.
var errMoved = errors.New("the record has moved")

func (im *Image) read(q *storage.Query, f *storage.Frame) error {
	f.Reset()
	p := pages.Get().(*page)
	defer func() {
		im.letGo(p)
		pages.Put(p)
	}()
	if err := im.plan(q, f, p); err != nil {
		return err
	}
	f.More = p.more
	f.Next = p.next
	return im.fetch(q, f, p)
}

func (im *Image) letGo(p *page) {
	for _, file := range p.files {
		_ = im.files.Done(file) // an error of syncing comes again at the next sync of all
	}
	clear(p.items)
	clear(p.files)
	*p = page{items: p.items[:0], files: p.files[:0]}
}

// plan finds the records of a page, and copies those that are in memory.
func (im *Image) plan(q *storage.Query, f *storage.Frame, p *page) error {
	im.mu.RLock()
	defer im.mu.RUnlock()
	l := im.logs[q.Log]
	if l == nil {
		return fmt.Errorf("%w: %v", storage.ErrNoLog, q.Log)
	}
	p.log = l
	p.records = q.MaxRecords
	p.size = q.MaxBytes
	if p.records <= 0 {
		p.records = pageRecords
	}
	if p.size <= 0 {
		p.size = pageBytes
	}
	to := q.To
	if to == 0 {
		to = l.last
	}
	add := func(place segment.Place) bool {
		if place.Seq < q.From || place.Seq > to {
			return false
		}
		return im.add(f, p, place, place.Seq)
	}
	switch {
	case len(q.Seqs) > 0:
		im.planListed(q, f, p)
	case q.Reverse:
		for i := min(l.at(to), len(l.segments)-1); i >= 0 && l.segments[i].Descend(to, add); i-- {
		}
	default:
		for i := l.at(q.From); i < len(l.segments) && l.segments[i].Ascend(q.From, add); i++ {
		}
	}
	if len(p.items) == 0 {
		return p.damage
	}
	return im.use(p)
}

func (im *Image) planListed(q *storage.Query, f *storage.Frame, p *page) {
	for k, seq := range q.Seqs {
		i := p.log.at(seq)
		if i == len(p.log.segments) {
			continue
		}
		if place, ok := p.log.segments[i].Find(seq); ok && !im.add(f, p, place, uint64(k)) {
			return
		}
	}
}

// add adds a record to the page. It reports false if the page ends before it.
func (im *Image) add(f *storage.Frame, p *page, place segment.Place, index uint64) bool {
	it := item{place: place, salt: place.Segment.Salt(), index: index}
	patch := p.log.patches[place.Seq]
	size := int(place.To-place.From) - frame.HeaderSize
	if patch != nil {
		size = len(patch) - frame.HeaderSize
	}
	damaged := len(p.log.damage) > 0 && p.log.damage.contains(place.Seq)
	if len(p.items) > 0 && (p.records == 0 || size > p.size) || damaged {
		p.more = true
		p.next = index
		if damaged && len(p.items) == 0 {
			known := im.damaged(p.log, place, "known to be damaged")
			known.Range.Last = p.log.damage[p.log.damage.at(place.Seq)].Last // readers go around all of it at once
			p.damage = known
		}
		return false
	}
	p.records--
	p.size -= size
	if patch != nil {
		it.bytes = f.Room(len(patch)) // a copy: the reader may decrypt it in place
		it.salt = 0
		copy(it.bytes, patch)
	} else if bytes, ok := place.Segment.Memory(place); ok {
		it.bytes = f.Room(len(bytes))
		copy(it.bytes, bytes)
	}
	p.items = append(p.items, it)
	return true
}

// use opens the files of a page, so that they stay what they are until they have been read.
func (im *Image) use(p *page) error {
	for i := range p.items {
		it := &p.items[i]
		if it.bytes != nil || len(p.files) > 0 && p.files[len(p.files)-1].ID == it.place.Segment.File {
			continue
		}
		file, err := im.files.Use(it.place.Segment.File, disk.ReadOnly)
		switch {
		case errors.Is(err, fs.ErrNotExist) && i == 0:
			return im.damaged(p.log, it.place, "the file is gone")
		case err != nil && i == 0:
			return fmt.Errorf("reading %s: %w", im.files.Place(it.place.Segment.File), err)
		case err != nil:
			p.cut(i)
			return nil
		}
		p.files = append(p.files, file)
	}
	return nil
}

// cut ends the page before one of its items.
func (p *page) cut(i int) {
	p.more = true
	p.next = p.items[i].index
	p.items = p.items[:i]
}

// fetch reads the records of a page.
func (im *Image) fetch(q *storage.Query, f *storage.Frame, p *page) error {
	files := p.files
	f.Records = slices.Grow(f.Records, len(p.items))
	for i := 0; i < len(p.items); {
		it := &p.items[i]
		if it.bytes != nil {
			if done, err := im.deliver(q, f, p, i, it.bytes); done {
				return err
			}
			i++
			continue
		}
		for files[0].ID != it.place.Segment.File {
			files = files[1:]
		}
		n, from, to := p.window(i)
		room := f.Room(int(to - from))
		read, err := it.place.Segment.Content(files[0]).ReadAt(room, int64(from))
		if err != nil && !errors.Is(err, io.EOF) {
			if i == 0 {
				return fmt.Errorf("reading %s: %w", im.files.Place(files[0].ID), err)
			}
			f.More = true
			f.Next = it.index
			return nil
		}
		clear(room[read:])
		for ; n > 0; n-- {
			place := p.items[i].place
			if done, err := im.deliver(q, f, p, i, room[place.From-from:place.To-from:place.To-from]); done {
				return err
			}
			i++
		}
	}
	return nil
}

// window finds the items that are read at once, from one of them on, and where they lie.
func (p *page) window(first int) (n int, from, to uint32) {
	from = p.items[first].place.From
	to = p.items[first].place.To
	for _, it := range p.items[first:] {
		place := it.place
		lo, hi := min(from, place.From), max(to, place.To)
		apart := place.From > to+gapBytes || place.To+gapBytes < from
		if it.bytes != nil || place.Segment != p.items[first].place.Segment || n > 0 && (apart || hi-lo > windowBytes) {
			break
		}
		from = lo
		to = hi
		n++
	}
	return n, from, to
}

// deliver puts a record into the frame. It reports true if the page ends before it.
func (im *Image) deliver(q *storage.Query, f *storage.Frame, p *page, i int, bytes []byte) (done bool, err error) {
	it := &p.items[i]
	f.Records = f.Records[:len(f.Records)+1]
	r := &f.Records[len(f.Records)-1]
	if !frame.Parse(bytes, it.place.Seq, it.salt, r) {
		f.Records = f.Records[:len(f.Records)-1]
		if damaged, err := im.doubt(p.log, it); !damaged {
			return err != nil, err
		}
		f.More = true
		f.Next = it.index
		if len(f.Records) == 0 {
			return true, im.damaged(p.log, it.place, "checksum")
		}
		return true, nil
	}
	if q.Fields&storage.Subject == 0 {
		r.Subject = nil
	}
	if q.Fields&storage.Header == 0 {
		r.Header = nil
	}
	if q.Fields&storage.Payload == 0 {
		r.Payload = nil
	}
	return false, nil
}

// doubt notes that a record is damaged, unless it has been removed meanwhile, or written anew: errMoved.
func (im *Image) doubt(l *log, it *item) (damaged bool, err error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	seq := it.place.Seq
	i := l.at(seq)
	if i == len(l.segments) {
		return false, nil
	}
	place, ok := l.segments[i].Find(seq)
	if !ok || im.logs[l.id] != l {
		return false, nil
	}
	if place != it.place {
		return false, errMoved
	}
	if l.patches[seq] == nil {
		l.damage = l.damage.add(storage.Range{First: seq, Last: seq})
	}
	return true, nil
}

// damaged is the error for a record.
func (im *Image) damaged(l *log, place segment.Place, why string) *storage.DamageError {
	return &storage.DamageError{Damage: storage.Damage{
		Log: l.id, Range: storage.Range{First: place.Seq, Last: place.Seq},
		Where: fmt.Sprintf("%s at %d", im.files.Place(place.Segment.File), place.From),
		Bytes: uint64(place.To - place.From), Why: why, Acknowledged: true,
	}}
}
