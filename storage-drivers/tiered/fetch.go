package tiered

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/remotewait"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

const (
	maxFetches = 32 // concurrent downloads
	// The read-ahead of a sequential reader doubles from firstWindow to maxWindow bytes, or a quarter of the cache.
	firstWindow = 1 << 20
	maxWindow   = 32 << 20
	maxSpan     = 2 << 20 // bytes that one request reads ahead
)

// errDamaged means that a part of an object is missing or corrupt. The extent's damage has the details.
var errDamaged = errors.New("the object is damaged")

// blockRef names a block of an extent.
type blockRef struct {
	extent *extent
	table  *format.Table
	index  int
}

func (r blockRef) key() cacheKey           { return cacheKey{r.extent, r.index} }
func (r blockRef) info() *format.BlockInfo { return &r.table.Blocks[r.index] }

// access describes how a block is being read.
type access struct {
	lone    bool // the reader wants one record
	reverse bool
}

// table returns an extent's table: from the local store or, if that copy is damaged, from the object.
func (s *store) table(ctx context.Context, e *extent) (*format.Table, error) {
	if t := s.cache.table(e); t != nil {
		return t, nil
	}
	stored, err := s.attachment(ctx, e.ID)
	if _, damaged := errors.AsType[*storage.DamageError](err); damaged {
		stored, err = s.downloadTable(ctx, e)
	}
	if err != nil {
		return nil, err
	}
	t, err := format.DecodeTable(stored)
	if err != nil {
		return nil, s.markDamaged(e, e.Range, err)
	}
	s.cache.addTable(e, t)
	return t, nil
}

func (s *store) downloadTable(ctx context.Context, e *extent) ([]byte, error) {
	s.mu.Lock()
	retired := e.retired
	s.mu.Unlock()
	if retired { // its table is not damaged but removed, and the caller will find that the layout has changed
		return nil, errDamaged
	}
	stored := make([]byte, e.Table.Length)
	n, err := s.bucket.get(ctx, e.object.Key(), int64(e.Table.Offset), stored)
	if err == nil {
		err = e.Table.Verify(stored[:n])
	}
	if isDamage(err) {
		err = s.markDamaged(e, e.Range, err)
	}
	return stored, err
}

func isDamage(err error) bool {
	return errors.Is(err, object.ErrNotFound) || errors.Is(err, format.ErrChecksum) ||
		errors.Is(err, format.ErrMalformed)
}

// markDamaged records damage to a range of an extent, or to all extents if the object is missing.
func (s *store) markDamaged(e *extent, r storage.Range, cause error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.inventory
	switch {
	case v.objects[e.Object] != e.object: // it was deleted, or the store was reopened
	case errors.Is(cause, object.ErrNotFound):
		e.object.missing = true
		for _, sibling := range e.object.extents {
			v.markDamaged(sibling, sibling.Range, "the object is missing")
		}
	default:
		v.markDamaged(e, r, cause.Error())
	}
	return errDamaged
}

// block returns a block from the cache or the object store, and reads ahead.
func (s *store) block(ctx context.Context, ref blockRef, a access) (*format.Block, error) {
	c := s.cache
	c.mu.Lock()
	it := c.useLocked(ref.key())
	c.mu.Unlock()
	if it == nil && s.recentlyDamaged(ref) {
		return nil, errDamaged
	}
	window := int64(0)
	c.mu.Lock()
	if it == nil {
		it = c.items[ref.key()]
	}
	if it == nil {
		it = c.beginLocked(ref, 0)
		s.fetches.Go(func() { s.fetch(ref, []*item{it}) })
		if !a.lone || ref.index > 0 && c.items[cacheKey{ref.extent, ref.index - 1}] != nil {
			window = firstWindow
		}
	} else {
		window = 2 * it.window
		it.window = 0
	}
	c.mu.Unlock()
	if window > 0 && !a.reverse {
		s.readAhead(ctx, ref, min(window, maxWindow, c.budget/4))
	}
	return it.wait(ctx)
}

// wait returns the item's block once it is downloaded.
func (it *item) wait(ctx context.Context) (*format.Block, error) {
	select {
	case <-it.ready:
		return it.block, it.err
	default:
	}
	if err := remotewait.Announce(ctx, it.ready); err != nil {
		return nil, err
	}
	select {
	case <-it.ready:
		return it.block, it.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *store) recentlyDamaged(ref blockRef) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := ref.extent
	return e.damage.Contains(ref.info().First) && time.Since(e.damageSeen) < s.retry
}

// readAhead begins to download the blocks within window bytes after ref, also those of later extents.
func (s *store) readAhead(ctx context.Context, ref blockRef, window int64) {
	const maxExtents = 16
	left := window
	ref.index++
	for range maxExtents {
		left = s.readAheadIn(ref, window, left)
		if left <= 0 {
			return
		}
		s.mu.Lock()
		rest := storage.Range{First: ref.extent.span.Last + 1, Last: storage.MaxSequence}
		next, part := s.inventory.locate(ref.extent.Log, rest, false)
		s.mu.Unlock()
		if next == nil {
			return
		}
		table, err := s.table(ctx, next)
		if err != nil {
			return // the reader gets the error when it arrives there
		}
		ref = blockRef{next, table, table.From(part.First)}
	}
}

// readAheadIn is readAhead within one extent, from ref on. It returns what is left of the window.
func (s *store) readAheadIn(ref blockRef, window, left int64) int64 {
	c, blocks := s.cache, len(ref.table.Blocks)
	c.mu.Lock()
	defer c.mu.Unlock()
	for left > 0 && ref.index < blocks {
		if it := c.items[ref.key()]; it != nil {
			left -= it.cost
			ref.index++
			continue
		}
		if c.loading > c.budget/2 {
			return 0
		}
		first := ref
		var items []*item
		for span := min(maxSpan, window/2+1); span > 0 && ref.index < blocks && c.items[ref.key()] == nil; ref.index++ {
			it := c.beginLocked(ref, window)
			items = append(items, it)
			span -= it.cost
			left -= it.cost
		}
		s.fetches.Go(func() { s.fetch(first, items) })
	}
	return left
}

// fetch downloads consecutive blocks, from first on, into their items.
func (s *store) fetch(first blockRef, items []*item) {
	s.fetchSlots <- struct{}{}
	defer func() { <-s.fetchSlots }()
	s.download(s.fetchContext, first, len(items), func(i int, stored []byte, err error) {
		var block *format.Block
		if err == nil {
			info := &first.table.Blocks[first.index+i]
			block, err = format.DecodeBlock(stored, int(info.Count))
			if err != nil {
				err = s.markDamaged(first.extent, info.Range, err)
			}
		}
		s.cache.finish(items[i], block, err)
	})
}

// spanBuffers holds *[]byte for downloads.
var spanBuffers sync.Pool

// download reads n consecutive blocks with one request, and calls use for each with its verified bytes or an error. It
// updates the extent's known damage.
func (s *store) download(ctx context.Context, first blockRef, n int, use func(i int, stored []byte, err error)) {
	e, blocks := first.extent, first.table.Blocks[first.index:][:n]
	start := blocks[0].Offset
	size := int(blocks[n-1].End() - start)
	buffer, _ := spanBuffers.Get().(*[]byte)
	if buffer == nil || cap(*buffer) < size {
		buffer = new(make([]byte, size+size/8))
	}
	defer spanBuffers.Put(buffer)
	got, failure := s.bucket.get(ctx, e.object.Key(), int64(start), (*buffer)[:size])
	for i := range blocks {
		b := &blocks[i]
		stored := (*buffer)[b.Offset-start : b.End()-start]
		err := failure
		if err == nil && (b.End()-start > uint64(got) || b.Verify(stored) != nil) {
			err = s.downloadAgain(ctx, e, b, stored) // the transfer may be at fault
		}
		if isDamage(err) {
			err = s.markDamaged(e, b.Range, err)
		} else if err == nil {
			s.mu.Lock()
			e.damage.Subtract(b.Range)
			e.object.missing = false
			s.mu.Unlock()
		}
		use(i, stored, err)
	}
}

func (s *store) downloadAgain(ctx context.Context, e *extent, b *format.BlockInfo, into []byte) error {
	n, err := s.bucket.get(ctx, e.object.Key(), int64(b.Offset), into)
	if err != nil {
		return err
	}
	return b.Verify(into[:n])
}
