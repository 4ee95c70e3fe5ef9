package image

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/trellismq/trellis/sdk/storage"
)

// A cursor of Check is the log and the sequence at which to continue.
const cursorSize = len(storage.LogID{}) + 8

// Check implements the method of storage.Store.
func (im *Image) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	var id storage.LogID
	from := uint64(0)
	if len(cursor) == cursorSize {
		copy(id[:], cursor)
		from = binary.LittleEndian.Uint64(cursor[len(id):])
	}
	var slice storage.CheckSlice
	var f storage.Frame
	for {
		logs := im.Logs(id, 1)
		if len(logs) == 0 {
			return slice, nil
		}
		if logs[0].ID != id {
			id = logs[0].ID
			from = 0
		}
		for from <= logs[0].Last {
			if slice.Bytes >= budget && slice.Bytes > 0 {
				slice.Cursor = binary.LittleEndian.AppendUint64(id[:], from)
				return slice, nil
			}
			if err := ctx.Err(); err != nil {
				return slice, err
			}
			next, err := im.checkPage(id, from, &f, &slice)
			if err != nil {
				return slice, err
			}
			if next <= from {
				break
			}
			from = next
		}
		id = id.Next()
		if id == (storage.LogID{}) {
			return slice, nil
		}
		from = 0
	}
}

// checkPage verifies a page, and returns the next sequence to check, or 0 at the end of the log.
func (im *Image) checkPage(
	id storage.LogID, from uint64, f *storage.Frame, slice *storage.CheckSlice,
) (next uint64, err error) {
	err = im.readOnce(&storage.Query{Log: id, From: from, Fields: storage.AllFields}, f)
	slice.Damage = append(slice.Damage, im.takeUnreported()...)
	var damage *storage.DamageError
	switch {
	case errors.As(err, &damage):
		slice.Damage = append(slice.Damage, damage.Damage)
		slice.Bytes += int64(damage.Bytes)
		return damage.Range.Last + 1, nil
	case errors.Is(err, storage.ErrNoLog):
		return 0, nil
	case err != nil:
		return 0, err
	}
	for i := range f.Records {
		slice.Bytes += int64(f.Records[i].Size())
	}
	if !f.More {
		return 0, nil
	}
	return f.Next, nil
}
