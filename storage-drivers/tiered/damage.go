package tiered

import (
	"bytes"
	"context"
	"errors"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

var (
	// errDamaged means that a part of an object is missing or corrupt. The extent's damage has the details.
	errDamaged = errors.New("the object is damaged")
	// errOtherObject means that the bytes under a key are not known to be those of the object that was uploaded.
	errOtherObject = errors.New("the object is incomplete, or another is in its place")
)

// examine downloads a block again whose bytes in stored are wrong. The block is corrupt only if its object has the
// right table, and gives the same wrong bytes twice.
func (s *store) examine(ctx context.Context, e *extent, b *format.BlockInfo, stored []byte) error {
	first := bytes.Clone(stored)
	_, tableErr := s.getTable(ctx, e)
	if tableErr != nil && !errors.Is(tableErr, errOtherObject) {
		return tableErr
	}
	n, err := s.bucket.get(ctx, e.object.Key(), int64(b.Offset), stored)
	if err != nil {
		return err
	}
	err = b.Verify(stored[:n])
	switch {
	case err == nil:
		return nil
	case tableErr != nil || !bytes.Equal(first, stored[:n]):
		return errOtherObject
	}
	return s.markCorrupt(e, b.Range, err)
}

// noteMissing records a range of an extent as missing if cause says so and the bucket is the store's, and all extents
// if the object is absent. It returns any other cause as it is.
func (s *store) noteMissing(ctx context.Context, e *extent, r storage.Range, cause error) error {
	absent := errors.Is(cause, object.ErrNotFound)
	if !absent && !errors.Is(cause, errOtherObject) {
		return cause
	}
	if err := s.checkBucket(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.inventory
	switch {
	case v.objects[e.Object] != e.object: // it was deleted, or the store was reopened
	case absent:
		e.object.missing = true
		for _, sibling := range e.object.extents {
			v.markDamaged(sibling, sibling.Range, "the object is missing")
		}
	default:
		v.markDamaged(e, r, cause.Error())
	}
	return errDamaged
}

// markCorrupt records that a range of an extent was read, and is not what was written.
func (s *store) markCorrupt(e *extent, r storage.Range, cause error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inventory.objects[e.Object] == e.object {
		e.object.markPresent()
		s.inventory.markDamaged(e, r, cause.Error())
		e.corrupt.Add(r)
	}
	return errDamaged
}

// markIntact records that a range of an extent was read and verified.
func (s *store) markIntact(e *extent, r storage.Range) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.object.markPresent()
	e.damage.Remove(r)
	e.corrupt.Remove(r)
}

// markPresent ends the damage of an object that was absent.
func (o *remoteObject) markPresent() {
	if !o.missing {
		return
	}
	o.missing = false
	for _, e := range o.extents {
		e.damage = nil
		e.corrupt = nil
	}
}
