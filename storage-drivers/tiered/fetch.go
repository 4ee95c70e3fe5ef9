package tiered

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

const (
	maxFetches = 32 // concurrent downloads
	// The read-ahead of a sequential reader doubles from firstWindow to maxWindow bytes, or a quarter of the cache.
	firstWindow = 1 << 20
	maxWindow   = 32 << 20
	maxSpan     = 2 << 20 // bytes that one request reads ahead
)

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
		return nil, s.markCorrupt(e, e.Range, err)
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
	stored, err := s.getTable(ctx, e)
	return stored, s.noteMissing(ctx, e, e.Range, err)
}

// getTable downloads and verifies the object's copy of an extent's table.
func (s *store) getTable(ctx context.Context, e *extent) ([]byte, error) {
	stored := make([]byte, e.Table.Length)
	n, err := s.bucket.get(ctx, e.object.Key(), int64(e.Table.Offset), stored)
	if err == nil && e.Table.Verify(stored[:n]) != nil {
		err = errOtherObject
	}
	return stored, err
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
	if err := storage.AwaitDownload(ctx, it.ready); err != nil {
		return nil, err
	}
	return it.block, it.err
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
				err = s.markCorrupt(first.extent, info.Range, err)
			}
		}
		s.cache.finish(items[i], block, err)
	})
}

// spanBuffers holds *[]byte for downloads.
var spanBuffers sync.Pool

// spanBuffer returns a buffer from spanBuffers with a capacity of at least size bytes.
func spanBuffer(size int) *[]byte {
	buffer, _ := spanBuffers.Get().(*[]byte)
	if buffer == nil || cap(*buffer) < size {
		buffer = new(make([]byte, size+size/8))
	}
	return buffer
}

// download reads n consecutive blocks with one request, and calls use for each with its verified bytes or an error. It
// updates the extent's known damage.
func (s *store) download(ctx context.Context, first blockRef, n int, use func(i int, stored []byte, err error)) {
	e, blocks := first.extent, first.table.Blocks[first.index:][:n]
	start := blocks[0].Offset
	size := int(blocks[n-1].End() - start)
	buffer := spanBuffer(size)
	defer spanBuffers.Put(buffer)
	got, failure := s.bucket.get(ctx, e.object.Key(), int64(start), (*buffer)[:size])
	failure = s.noteMissing(ctx, e, e.Range, failure)
	for i := range blocks {
		b := &blocks[i]
		stored := (*buffer)[b.Offset-start : b.End()-start]
		err := failure
		if err == nil && (b.End()-start > uint64(got) || b.Verify(stored) != nil) {
			err = s.noteMissing(ctx, e, b.Range, s.examine(ctx, e, b, stored))
		}
		if err == nil {
			s.markIntact(e, b.Range)
		} else if errors.Is(err, storage.ErrRemote) {
			failure = err
		}
		use(i, stored, err)
	}
}
