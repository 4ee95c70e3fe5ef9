package tiered

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// maxUploads is the number of full objects in one round, which are uploaded concurrently.
const maxUploads = 4

// objectBuffers holds *[]byte for objects that are being built and uploaded.
var objectBuffers sync.Pool

// round copies records into new objects. The host may remove them meanwhile: such removals enter the manifest, and the
// new extents get those after asOf.
type round struct {
	*worker
	asOf    uint64
	budget  int64 // the footprint that may still be copied
	shipped []*shipment

	// The object that is being built:
	builder *format.Builder
	current *shipment
	filled  int64 // the footprint of its records
}

// shipment is an object on its way.
type shipment struct {
	object  format.Object
	extents []builtExtent
	result  chan error // of the upload
}

type builtExtent struct {
	format.Built
	log storage.LogID
	old *extent // see source
}

// upload copies sources into new objects, up to about budget bytes, and reports whether it has moved any records.
func (w *worker) upload(ctx context.Context, sources []source, budget int64) (moved bool, err error) {
	if len(sources) == 0 {
		return false, nil
	}
	r := &round{worker: w, asOf: w.watch(sources), budget: budget}
	defer w.resetReach()
	if err := w.local.Sync(ctx); err != nil { // readers then see all batches from before the watch
		return false, err
	}
	if _, err := w.catchUp(ctx, true); err != nil {
		return false, err
	}
	for i := 0; i < len(sources) && r.budget > 0 && err == nil; i++ {
		err = r.copy(ctx, &sources[i])
	}
	if err == nil {
		err = r.ship(ctx)
	}
	// A log's records leave the local store in order, so no object counts after one that has failed.
	var failure error
	for _, s := range r.shipped {
		failure = cmp.Or(failure, <-s.result)
		if failure == nil {
			failure = r.confirm(ctx, s)
			moved = moved || failure == nil
		}
	}
	return moved, cmp.Or(err, failure)
}

// watch makes all later removals from the sources enter the manifest, and returns its last sequence before them.
func (s *store) watch(sources []source) uint64 {
	s.submitMu.Lock()
	defer s.submitMu.Unlock()
	clear(s.writer.rewound)
	for _, src := range sources {
		s.writer.reach[src.log] = max(s.writer.reach[src.log], src.last)
	}
	return s.writer.seq
}

// resetReach ends the watch of logs beyond what they have in objects. No extent may be on its way.
func (s *store) resetReach() {
	s.submitMu.Lock()
	defer s.submitMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writer.reach = s.inventory.boundaries()
	clear(s.writer.rewound)
}

// errEnough ends the reading of a source.
var errEnough = errors.New("enough records")

func (r *round) copy(ctx context.Context, src *source) error {
	if src.old != nil {
		return r.rewrite(ctx, src.old)
	}
	left := src.quota
	err := storage.EachRecord(ctx, r.local, src.log, storage.Range{Last: src.last}, func(page []storage.Record) error {
		for i := range page {
			record := &page[i]
			if record.Time >= src.before || left <= 0 || r.budget <= 0 {
				return errEnough
			}
			if !record.Intact() {
				return wrongChecksum(src.log, record.Seq)
			}
			left -= r.add(record)
			if r.builder.Count() >= r.extentRecords || r.filled >= r.objectSize {
				if err := r.endExtent(ctx, src.log, nil); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil && err != errEnough && !r.skips(src.log, err) {
		return err
	}
	return r.endExtent(ctx, src.log, nil)
}

// rewrite copies all records of an extent into one new extent, or none.
func (r *round) rewrite(ctx context.Context, old *extent) error {
	r.mu.Lock()
	span, retired := old.span, old.retired
	r.mu.Unlock()
	if retired {
		return nil
	}
	err := storage.EachRecord(ctx, r.store, old.Log, span, func(page []storage.Record) error {
		for i := range page {
			r.add(&page[i])
		}
		return nil
	})
	if err == nil {
		return r.endExtent(ctx, old.Log, old)
	}
	if r.builder != nil {
		r.builder.DiscardExtent()
	}
	if _, damaged := errors.AsType[*storage.DamageError](err); damaged {
		r.mu.Lock()
		old.object.retryAt = time.Now().Add(blockedTicks * r.tick)
		mustGo := old.object.Erase
		r.mu.Unlock()
		if mustGo {
			r.blockErasure(old.object, err)
		}
		return nil
	}
	if errors.Is(err, storage.ErrNoLog) {
		return nil
	}
	return err
}

// add adds a record to the open extent, and returns its footprint.
func (r *round) add(record *storage.Record) int64 {
	if r.builder == nil {
		buffer, _ := objectBuffers.Get().(*[]byte)
		if size := min(r.budget, r.objectSize) + int64(4*r.blockSize); buffer == nil || int64(cap(*buffer)) < size {
			buffer = new(make([]byte, 0, size))
		}
		r.builder = format.NewBuilder(*buffer, r.blockSize)
		r.current = &shipment{result: make(chan error, 1)}
		r.filled = 0
	}
	r.builder.Add(record)
	size := footprint(format.Totals{Count: 1, Bytes: uint64(record.Size())})
	r.filled += size
	r.budget -= size
	return size
}

// endExtent finishes the open extent, if there is one, and ships the object if it is full.
func (r *round) endExtent(ctx context.Context, log storage.LogID, old *extent) error {
	if r.builder == nil || r.builder.Count() == 0 {
		return nil
	}
	built := r.builder.EndExtent()
	r.current.extents = append(r.current.extents, builtExtent{built, log, old})
	r.current.object.Totals.Add(built.Totals)
	if r.filled < r.objectSize {
		return nil
	}
	return r.ship(ctx)
}

// ship records the object's key in the manifest, so that a crash cannot orphan it, and begins its upload.
func (r *round) ship(ctx context.Context) error {
	if r.builder == nil || len(r.current.extents) == 0 {
		return nil
	}
	s, data := r.current, r.builder.Bytes()
	r.builder = nil
	s.object.ID = newObjectID()
	s.object.Size = uint64(len(data))
	err := r.commit(ctx, func(u *update) {
		s.object.Prefix = u.owner.Prefix
		u.addEntry(&s.object)
	})
	if err != nil {
		return err
	}
	r.shipped = append(r.shipped, s)
	go func() {
		err := r.bucket.put(ctx, s.object.Key(), data)
		if err == nil { // otherwise an abandoned request may still be reading it
			objectBuffers.Put(&data)
			err = r.requireOwner(ctx, s.object.Prefix) // a mount or a route may have changed during the round
		}
		s.result <- err
	}()
	return nil
}

// newObjectID returns a random ID. The kernel's generator, unlike the runtime's, differs between clones of a running
// virtual machine.
func newObjectID() uint64 {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return binary.LittleEndian.Uint64(id[:])
}

// confirm makes an uploaded object the place of its records. One batch lists its extents, and removes the records from
// the local store or drops the extents that they replace.
func (r *round) confirm(ctx context.Context, s *shipment) error {
	replaced := set[*extent]{}
	err := r.commit(ctx, func(u *update) {
		saveObjects(u, r.inventory) // the removal that has marked one may concern an extent that is dropped here
		for i := range s.extents {
			b := &s.extents[i]
			if r.writer.rewound[b.log] {
				continue
			}
			if b.old == nil {
				u.ops = append(u.ops, storage.Op{Kind: storage.TruncateBefore, Log: b.log, Seq: b.Range.Last + 1})
			} else {
				replaced[b.old] = true
				dropExtent(u, b.old)
				u.then(func(v *inventory) { v.retire(b.old) })
			}
			id := u.seq + 1
			u.addEntry(&format.Extent{
				ID: id, Log: b.log, Object: s.object.ID, Table: b.Table, Range: b.Range,
				Live: b.Totals, First: b.Range.First, AsOf: r.asOf,
			})
			u.attach(id, b.Stored)
		}
		u.then(func(v *inventory) {
			v.forget(replaced)
			v.objects[s.object.ID].doubtful = false
		})
	})
	if len(replaced) > 0 {
		r.cache.removeIf(func(it *item) bool { return replaced[it.key.extent] })
	}
	return err
}
