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
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

const (
	// pageBytes and pageRecords limit a page if the query sets no limit.
	pageBytes   = 256 << 10
	pageRecords = 8 << 10
	// windowBytes is the largest single read from a file, unless one record is larger.
	windowBytes = 1 << 20
	// gapBytes is the largest gap between two records that are fetched with one read.
	gapBytes = 8 << 10
)

// item is one record of a page.
type item struct {
	place segment.Place
	salt  uint32
	bytes []byte // a copy of the record, if it is in memory
	index uint64 // where the query continues if the page ends before the record
}

// readMode says which of the image's reading methods was called.
type readMode uint8

const (
	readCached readMode = iota
	readOnce
	readByName
)

// page is the plan of one read. Pages are pooled.
type page struct {
	mode    readMode
	log     *log
	items   []item
	files   []*segment.File // held open for the read
	records int
	size    int
	more    bool
	next    uint64
	damage  error // set if the first record is damaged

	missing *segment.Offsets   // must be read before the page is planned again
	offsets []*segment.Offsets // those that were read so far
}

var pages = sync.Pool{New: func() any { return new(page) }}

// Read implements the method of storage.Store.
func (im *Image) Read(q *storage.Query, f *storage.Frame) error { return im.readPage(q, f, readCached) }

// ReadByName is readOnce from the files that are in the directory now.
func (im *Image) ReadByName(q *storage.Query, f *storage.Frame) error {
	return im.readPage(q, f, readByName)
}

// readOnce is Read for a pass over many records, whose offsets would only crowd the cache.
func (im *Image) readOnce(q *storage.Query, f *storage.Frame) error {
	return im.readPage(q, f, readOnce)
}

func (im *Image) readPage(q *storage.Query, f *storage.Frame, mode readMode) error {
	p := pages.Get().(*page)
	defer pages.Put(p)
	for {
		p.mode = mode
		err := im.read(q, f, p)
		again := errors.Is(err, errMoved) || err == nil && p.missing != nil
		im.releasePage(p)
		if damage, ok := errors.AsType[*storage.DamageError](err); ok && damage.Missing {
			again = im.reloadMissing(&damage.Damage)
		}
		if !again {
			p.offsets = nil
			return err
		}
	}
}

// errMoved means that a record was overwritten during a read, and is in another segment now.
var errMoved = errors.New("the record has moved")

func (im *Image) read(q *storage.Query, f *storage.Frame, p *page) error {
	f.Reset()
	if err := im.plan(q, f, p); err != nil {
		return err
	}
	if p.missing != nil {
		return im.readMissing(p, p.mode == readCached)
	}
	f.More = p.more
	f.Next = p.next
	return im.fetch(q, f, p)
}

func (im *Image) releasePage(p *page) {
	for _, file := range p.files {
		_ = im.files.Done(file) // the next Sync of all files repeats a sync error
	}
	clear(p.items)
	clear(p.files)
	*p = page{items: p.items[:0], files: p.files[:0], offsets: p.offsets}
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
	if p.missing != nil {
		return im.openMissing(p)
	}
	if len(p.items) == 0 {
		return p.damage
	}
	err := im.openFiles(p)
	if len(p.files) > 0 {
		l.unread.Store(0)
	}
	return err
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
	patch := p.log.patches[place.Seq]
	damaged := p.log.damage.Contains(place.Seq)
	if place.Unknown() && patch == nil && !damaged && p.records > 0 && !p.resolve(&place, index) {
		return false
	}
	it := item{place: place, salt: place.Segment.Salt(), index: index}
	size := int(place.To-place.From) - frame.HeaderSize
	if patch != nil {
		size = len(patch) - frame.HeaderSize
	}
	if len(p.items) > 0 && (p.records == 0 || size > p.size) || damaged {
		p.more = true
		p.next = index
		if damaged && len(p.items) == 0 {
			p.damage = im.knownDamage(p.log, place)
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

// openFiles opens the files of a page, so that they are not reused before they have been read.
func (im *Image) openFiles(p *page) error {
	use := im.files.Use
	if p.mode == readByName {
		use = im.files.UseByName
	}
	for i := range p.items {
		it := &p.items[i]
		if it.bytes != nil || len(p.files) > 0 && p.files[len(p.files)-1].ID == it.place.Segment.File {
			continue
		}
		file, err := use(it.place.Segment.File, disk.ReadOnly)
		switch {
		case errors.Is(err, fs.ErrNotExist) && i == 0:
			return im.missing(p.log, it.place, "the file is gone")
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
		for ; n > 0; n-- {
			place := p.items[i].place
			if int(place.To-from) > read {
				return im.endAtCut(f, p, i)
			}
			if done, err := im.deliver(q, f, p, i, room[place.From-from:place.To-from:place.To-from]); done {
				return err
			}
			i++
		}
	}
	return nil
}

// window returns how many items, from first on, are fetched with one read, and their byte range.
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

// deliver decodes a record into the frame. It reports true if the page ends before the record.
func (im *Image) deliver(q *storage.Query, f *storage.Frame, p *page, i int, bytes []byte) (done bool, err error) {
	it := &p.items[i]
	f.Records = f.Records[:len(f.Records)+1]
	r := &f.Records[len(f.Records)-1]
	if !frame.Parse(bytes, it.place.Seq, it.salt, r) {
		f.Records = f.Records[:len(f.Records)-1]
		if damaged, err := im.markDamaged(p.log, it); !damaged {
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

// markDamaged marks a record as damaged, unless it was removed meanwhile. It returns errMoved if the record was
// rewritten elsewhere.
func (im *Image) markDamaged(l *log, it *item) (damaged bool, err error) {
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
	if place.Segment != it.place.Segment || !place.Unknown() && place != it.place {
		return false, errMoved
	}
	if l.patches[seq] == nil {
		l.damage.Add(storage.Range{First: seq, Last: seq})
	}
	return true, nil
}

// damaged returns the error for a damaged record.
func (im *Image) damaged(l *log, place segment.Place, why string) *storage.DamageError {
	return &storage.DamageError{
		Log: l.id, Range: storage.Range{First: place.Seq, Last: place.Seq},
		Where: fmt.Sprintf("%s at %d", im.files.Place(place.Segment.File), place.From),
		Bytes: uint64(place.To - place.From), Why: why, Acknowledged: true}
}

// knownDamage returns the error for a record that is marked as damaged. Readers pass over its whole range at once, so
// that ends with the segment: the next one may only be missing.
func (im *Image) knownDamage(l *log, place segment.Place) *storage.DamageError {
	known := im.damaged(l, place, "known to be damaged")
	run, _ := l.damage.Find(place.Seq)
	known.Range.Last = min(run.Last, place.Segment.Last())
	if place.Segment.Missing {
		known.Why = "the file is gone or cut off, or another is in its place"
		known.Missing = true
	}
	return known
}

// missing returns the error for a record that its file lacks, as it does the later ones. The caller holds mu.
func (im *Image) missing(l *log, place segment.Place, why string) *storage.DamageError {
	err := im.damaged(l, place, why)
	err.Missing = true
	if s := place.Segment; s.Tail() == 0 && len(l.patches) == 0 { // no later record is in memory
		err.Range.Last = max(place.Seq, s.Last())
	}
	return err
}

// endAtCut ends a page before an item that is beyond the end of its file.
func (im *Image) endAtCut(f *storage.Frame, p *page, i int) error {
	f.More = true
	f.Next = p.items[i].index
	if len(f.Records) > 0 {
		return nil
	}
	im.mu.RLock()
	defer im.mu.RUnlock()
	return im.missing(p.log, p.items[i].place, "the file is cut off")
}
