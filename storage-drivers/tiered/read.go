package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// The limits of a page from objects, where the query sets none.
const (
	defaultPageBytes   = 1 << 20
	defaultPageRecords = 1 << 12
)

// Read implements [storage.Store]. A page comes either from the local store or from objects. It is read again if
// records have moved meanwhile, since it may then lack some.
func (s *store) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if isHidden(q.Log) {
		return fmt.Errorf("%w: %v", storage.ErrNoLog, q.Log)
	}
	for {
		s.mu.Lock()
		v := s.inventory
		layout, boundary := s.layout, v.boundary(q.Log)
		s.mu.Unlock()
		var err error
		if boundary == 0 || len(q.Seqs) == 0 && q.From > boundary {
			err = s.local.Read(ctx, q, f)
		} else {
			p := pager{store: s, inventory: v, query: q, frame: f, boundary: boundary}
			err = p.read(ctx)
		}
		if errors.Is(err, storage.ErrRemote) {
			return err
		}
		now, catchUpErr := s.catchUp(ctx, false)
		if catchUpErr != nil || now.layout == layout {
			return cmp.Or(err, catchUpErr)
		}
	}
}

// pager reads one page of a log that has records in objects.
type pager struct {
	store     *store
	inventory *inventory
	query     *storage.Query
	frame     *storage.Frame
	boundary  uint64 // the local store has the records above it

	bytes   int // in the page
	patches map[uint64]*format.Block
}

// errPageFull ends a page before a record that does not fit.
var errPageFull = errors.New("the page is full")

func (p *pager) read(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if pass := storage.UncachedPass(ctx); pass != nil {
		pass.Do(func() {
			p.store.cache.removeIf(func(it *item) bool { return it.key.extent.Log == p.query.Log })
		})
	}
	p.frame.Reset()
	if len(p.query.Seqs) > 0 {
		return p.readListed(ctx)
	}
	q, f := p.query, p.frame
	wanted := storage.Range{First: max(q.From, 1), Last: cmp.Or(q.To, math.MaxUint64)}
	hasLocal := wanted.Last > p.boundary
	if q.Reverse && hasLocal {
		err := p.readLocal(ctx)
		if err != nil || f.More {
			return err
		}
		if len(f.Records) > 0 {
			f.More = true
			f.Next = p.boundary
			return nil
		}
	}
	next, err := p.readRemote(ctx, storage.Range{First: wanted.First, Last: min(wanted.Last, p.boundary)}, q.Reverse)
	switch {
	case err != nil:
		return p.endBefore(next, err)
	case q.Reverse || !hasLocal:
		return nil
	case len(f.Records) == 0:
		return p.readLocal(ctx)
	}
	return p.endBefore(p.boundary+1, errPageFull)
}

// readLocal replaces the page with one of the query's range above the boundary.
func (p *pager) readLocal(ctx context.Context) error {
	q := *p.query
	q.From = max(q.From, p.boundary+1)
	return p.store.local.Read(ctx, &q, p.frame)
}

// endBefore ends the page, or returns err if it is empty.
func (p *pager) endBefore(next uint64, err error) error {
	if len(p.frame.Records) == 0 {
		return err
	}
	p.frame.More = true
	p.frame.Next = next
	return nil
}

func (p *pager) readListed(ctx context.Context) error {
	seqs, f := p.query.Seqs, p.frame
	for i := 0; i < len(seqs); {
		if seqs[i] <= p.boundary {
			if _, err := p.readRemote(ctx, single(seqs[i]), false); err != nil {
				return p.endBefore(uint64(i), err)
			}
			i++
			continue
		}
		if len(f.Records) > 0 {
			return p.endBefore(uint64(i), errPageFull)
		}
		q := *p.query
		q.Seqs = seqs[i:]
		if n := slices.IndexFunc(q.Seqs, func(seq uint64) bool { return seq <= p.boundary }); n >= 0 {
			q.Seqs = q.Seqs[:n]
		}
		if err := p.store.local.Read(ctx, &q, f); err != nil {
			return err
		}
		if f.More {
			f.Next += uint64(i)
			return nil
		}
		i += len(q.Seqs)
		if len(f.Records) > 0 && i < len(seqs) {
			return p.endBefore(uint64(i), errPageFull)
		}
	}
	return nil
}

// readRemote adds the records in a range to the page. With an error, it returns the sequence at which it stopped.
func (p *pager) readRemote(ctx context.Context, r storage.Range, reverse bool) (uint64, error) {
	for !format.Empty(r) {
		p.store.mu.Lock()
		e, part := p.inventory.locate(p.query.Log, r, reverse)
		p.store.mu.Unlock()
		if e == nil {
			break
		}
		start := part.First
		if reverse {
			start = part.Last
		}
		if len(p.frame.Records) >= cmp.Or(p.query.MaxRecords, defaultPageRecords) {
			return start, errPageFull
		}
		table, err := p.store.table(ctx, e)
		if err != nil {
			return start, p.explain(e, start, err)
		}
		i := min(table.From(start), len(table.Blocks)-1)
		if reverse && i > 0 && table.Blocks[i].First > start {
			i--
		}
		block := &table.Blocks[i]
		if at, err := p.readBlock(ctx, e, table, i, format.Overlap(block.Range, part), reverse); err != nil {
			return cmp.Or(at, start), err
		}
		if reverse {
			r.Last = min(start, max(block.First, part.First)) - 1
		} else {
			r.First = max(start, min(block.Last, part.Last)) + 1
		}
	}
	return 0, nil
}

// readBlock adds the records in a range of one block to the page. With an error, it may return where it stopped.
func (p *pager) readBlock(
	ctx context.Context, e *extent, table *format.Table, i int, r storage.Range, reverse bool,
) (uint64, error) {
	if format.Empty(r) {
		return 0, nil
	}
	q, info := p.query, &table.Blocks[i]
	p.store.mu.Lock()
	dead := e.Dead.Within(r)
	p.store.mu.Unlock()
	if format.Empty(dead.Trim(r)) {
		return 0, nil
	}
	if q.TimesOnly && q.Fields == 0 {
		rows := slices.Collect(info.Rows)
		return p.addEach(seqsOf(rows), r, dead, reverse, func(i int) (storage.Record, error) {
			return storage.Record{Seq: rows[i].Seq, Time: rows[i].Time}, nil
		})
	}
	lone := q.MaxRecords == 1 || len(q.Seqs) == 1 || len(q.Seqs) == 0 && q.From == q.To && q.To != 0
	block, err := p.store.block(ctx, blockRef{e, table, i}, access{lone: lone, reverse: reverse})
	if err == nil {
		return p.addEach(block.Seqs(), r, dead, reverse, func(i int) (storage.Record, error) {
			return block.Record(i), nil
		})
	}
	if !errors.Is(err, errDamaged) {
		return 0, err
	}
	p.store.mu.Lock()
	patches := p.inventory.patchesOf(e, r)
	p.store.mu.Unlock()
	seqs := seqsOf(slices.Collect(info.Rows))
	return p.addEach(seqs, r, dead, reverse, func(i int) (storage.Record, error) {
		if record, found := p.patched(ctx, patches, seqs[i]); found {
			return record, nil
		}
		return storage.Record{}, p.explain(e, seqs[i], cmp.Or(ctx.Err(), err))
	})
}

func seqsOf(rows []format.Row) []uint64 {
	seqs := make([]uint64, len(rows))
	for i := range rows {
		seqs[i] = rows[i].Seq
	}
	return seqs
}

// addEach adds those of a block's records that are in r and not dead. With an error, it returns where it stopped.
func (p *pager) addEach(
	seqs []uint64, r storage.Range, dead format.Ranges, reverse bool, record func(i int) (storage.Record, error),
) (uint64, error) {
	q, f := p.query, p.frame
	i, _ := slices.BinarySearch(seqs, r.First)
	step := 1
	if reverse {
		end, _ := slices.BinarySearch(seqs, r.Last+1)
		i = end - 1
		step = -1
	}
	for ; i >= 0 && i < len(seqs) && r.Contains(seqs[i]); i += step {
		if len(dead) > 0 && dead.Contains(seqs[i]) {
			continue
		}
		found, err := record(i)
		if err != nil {
			return seqs[i], err
		}
		p.bytes += found.Size()
		tooLarge := len(f.Records) > 0 && p.bytes > cmp.Or(q.MaxBytes, defaultPageBytes)
		if tooLarge || len(f.Records) >= cmp.Or(q.MaxRecords, defaultPageRecords) {
			return seqs[i], errPageFull
		}
		f.Add(&found, q.Fields)
	}
	return 0, nil
}

// patched returns a record from the newest patch that has it and can be read.
func (p *pager) patched(ctx context.Context, patches []patch, seq uint64) (storage.Record, bool) {
	for _, candidate := range slices.Backward(patches) {
		if !candidate.Contains(seq) {
			continue
		}
		block := p.patches[candidate.seq]
		if block == nil {
			stored, err := p.store.attachment(ctx, candidate.seq)
			if err == nil {
				block, err = format.DecodeBlock(stored, 0)
			}
			if err != nil {
				continue // the record stays damaged, and is repaired again
			}
			if p.patches == nil {
				p.patches = make(map[uint64]*format.Block)
			}
			p.patches[candidate.seq] = block
		}
		if record, found := block.Find(seq); found {
			return record, true
		}
	}
	return storage.Record{}, false
}

// explain turns errDamaged into an error that names the damaged range around seq.
func (p *pager) explain(e *extent, seq uint64, err error) error {
	if !errors.Is(err, errDamaged) {
		return err
	}
	p.store.mu.Lock()
	defer p.store.mu.Unlock()
	r, found := p.inventory.unrepaired(e).Find(seq)
	if !found {
		r = single(seq)
	}
	if corrupt, ok := e.corrupt.Find(seq); ok {
		r = format.Overlap(r, corrupt)
	}
	damage := e.damageOf(r)
	damage.Missing = damage.Missing || !found // it has a patch, which could not be read
	return &storage.DamageError{Damage: damage}
}
