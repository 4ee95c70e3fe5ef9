package tiered

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// The first byte of a cursor of Check.
const (
	cursorLocal  = 'l' // the local store's cursor follows
	cursorRemote = 'r' // a log's ID and a sequence follow
)

func remoteCursor(log storage.LogID, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(append([]byte{cursorRemote}, log[:]...), seq)
}

// Check implements [storage.Store]. It checks the local store, and then the objects.
func (s *store) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	const logEnd = 1 + len(storage.LogID{})
	switch {
	case len(cursor) == 0:
		return s.checkLocal(ctx, nil, budget)
	case cursor[0] == cursorLocal:
		return s.checkLocal(ctx, cursor[1:], budget)
	case cursor[0] == cursorRemote && len(cursor) == logEnd+8:
		return s.checkRemote(ctx, storage.LogID(cursor[1:logEnd]), binary.BigEndian.Uint64(cursor[logEnd:]), budget)
	}
	return storage.CheckSlice{}, fmt.Errorf("%q is not a cursor of this store", cursor)
}

func (s *store) checkLocal(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	slice, err := s.local.Check(ctx, cursor, budget)
	for i := range slice.Damage {
		hideLog(&slice.Damage[i])
	}
	if slice.Cursor != nil {
		slice.Cursor = append([]byte{cursorLocal}, slice.Cursor...)
	} else if records, _ := s.Held(); err == nil && records > 0 {
		slice.Cursor = remoteCursor(storage.LogID{}, 1)
	}
	return slice, err
}

// checkRemote checks the blocks of the logs in order, from a sequence of one log on.
func (s *store) checkRemote(
	ctx context.Context, from storage.LogID, seq uint64, budget int64,
) (slice storage.CheckSlice, err error) {
	compare := func(a, b storage.LogID) int { return bytes.Compare(a[:], b[:]) }
	s.mu.Lock()
	logs := slices.Collect(maps.Keys(s.inventory.logs))
	s.mu.Unlock()
	logs = slices.DeleteFunc(logs, func(log storage.LogID) bool { return compare(log, from) < 0 })
	slices.SortFunc(logs, compare)
	for _, log := range logs {
		if log != from {
			seq = 1
		}
		for seq != 0 {
			if slice.Bytes >= max(budget, 1) {
				slice.Cursor = remoteCursor(log, seq)
				return slice, nil
			}
			seq, err = s.checkBlocks(ctx, log, seq, min(budget-slice.Bytes, maxSpan), &slice)
			if err != nil {
				return slice, err
			}
		}
	}
	return slice, nil
}

// checkBlocks checks about budget bytes of one extent. It returns the sequence to continue with, or 0 after the last.
func (s *store) checkBlocks(
	ctx context.Context, log storage.LogID, seq uint64, budget int64, slice *storage.CheckSlice,
) (uint64, error) {
	s.mu.Lock()
	v := s.inventory
	e, checked := v.locate(log, storage.Range{First: seq, Last: storage.MaxSequence}, false)
	s.mu.Unlock()
	if e == nil {
		return 0, nil
	}
	table, err := s.table(ctx, e)
	if err == nil {
		first := min(table.From(checked.First), len(table.Blocks)-1)
		n := 0
		for size := int64(0); first+n < len(table.Blocks) && (n == 0 || size < budget); n++ {
			size += int64(table.Blocks[first+n].Length)
			slice.Bytes += int64(table.Blocks[first+n].Length)
		}
		checked.Last = max(checked.First, min(checked.Last, table.Blocks[first+n-1].Last))
		s.download(ctx, blockRef{e, table, first}, n, func(_ int, _ []byte, failure error) {
			if !errors.Is(failure, errDamaged) {
				err = cmp.Or(err, failure)
			}
		})
	}
	if err != nil && !errors.Is(err, errDamaged) {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.retired {
		return checked.Last + 1, nil
	}
	for _, r := range v.unrepaired(e) {
		if !format.Empty(format.Overlap(r, checked)) {
			slice.Damage = append(slice.Damage, e.damageOf(r))
			checked.Last = max(checked.Last, r.Last) // a missing object is reported once
		}
	}
	return checked.Last + 1, nil
}
