package tiered

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// Rough sizes of entries in the manifest, in bytes.
const (
	entryBytes = 64
	rangeBytes = 4
)

// folded is the new entry of an extent that includes the removals so far.
type folded struct {
	*tally
	revision uint64
	entry    format.Extent
}

// settle brings the manifest up to date, without the object store. It drops the extents and patches that are no longer
// needed, and folds the removals into the entries of their extents once that makes the manifest smaller.
func (w *worker) settle(ctx context.Context) error {
	if time.Since(w.settled) >= w.tick/2 {
		w.countAll(ctx)
		w.settled = time.Now()
	}
	w.mu.Lock()
	v := w.inventory
	extents, removals := w.planFold(v)
	needed := removals > 0 || len(v.retired) > 0 || len(v.obsoletePatches()) > 0 || len(v.unsavedObjects()) > 0
	w.mu.Unlock()
	if !needed {
		return nil
	}
	for _, f := range extents {
		if w.count(ctx, f.tally) != nil {
			extents = nil
			removals = 0
			break
		}
	}
	dropped := set[*extent]{}
	err := w.commit(ctx, func(u *update) {
		fold(u, v, extents, removals)
		saveObjects(u, v)
		dropPatches(u, v)
		dropRetired(u, v, dropped)
	})
	if len(dropped) > 0 {
		w.cache.removeIf(func(it *item) bool { return dropped[it.key.extent] })
		w.resetReach()
	}
	return err
}

// planFold returns snapshots of the changed extents and the number of removals that they include, if a fold is due.
func (w *worker) planFold(v *inventory) (extents []folded, removals int) {
	saved, cost := 0, 0
	for _, r := range v.removals {
		saved += entryBytes + rangeBytes*len(r.Ranges)
	}
	if saved < w.foldBytes {
		return nil, 0
	}
	for e := range v.changed {
		cost += entryBytes + rangeBytes*len(e.Dead)
	}
	if saved < cost {
		return nil, 0
	}
	for e := range v.changed {
		f := folded{tally: v.tally(e), revision: e.revision, entry: e.Extent}
		f.entry.Dead = slices.Clone(e.Dead)
		f.entry.AsOf = v.seq
		extents = append(extents, f)
	}
	return extents, len(v.removals)
}

// fold replaces the entries of extents, and drops the first removals. The same update must drop all retired extents and
// save all objects, because those removals are what has retired and marked them.
func fold(u *update, v *inventory, extents []folded, removals int) {
	for _, f := range extents {
		e := f.extent
		if e.retired {
			continue
		}
		f.entry.Live = f.live
		f.entry.First = f.first
		u.dropEntry(e.seq)
		seq := u.write(&f.entry)
		u.then(func(v *inventory) {
			e.seq = seq
			if e.revision == f.revision {
				delete(v.changed, e)
			}
		})
	}
	for _, r := range v.removals[:removals] {
		u.dropEntry(r.seq)
	}
	u.then(func(v *inventory) { v.removals = slices.Clone(v.removals[removals:]) })
}

func (v *inventory) unsavedObjects() (objects []*remoteObject) {
	for o := range v.review {
		if o.unsaved {
			objects = append(objects, o)
		}
	}
	return objects
}

// saveObjects records which objects hold erased records.
func saveObjects(u *update, v *inventory) {
	for _, o := range v.unsavedObjects() {
		u.dropEntry(o.seq)
		seq := u.write(&o.Object)
		u.then(func(*inventory) {
			o.seq = seq
			o.unsaved = false
		})
	}
}

// obsoletePatches returns the patches whose extents were rewritten or removed, by their sequence.
func (v *inventory) obsoletePatches() map[uint64]storage.LogID {
	obsolete := make(map[uint64]storage.LogID)
	for log, patches := range v.patches {
		for _, p := range patches {
			if !slices.ContainsFunc(v.overlapping(log, p.Range), func(e *extent) bool { return e.ID < p.seq }) {
				obsolete[p.seq] = log
			}
		}
	}
	return obsolete
}

func dropPatches(u *update, v *inventory) {
	for seq, log := range v.obsoletePatches() {
		u.dropEntry(seq)
		u.erased.Add(single(seq)) // it may hold a record that was erased since
		u.then(func(v *inventory) {
			v.patches[log] = slices.DeleteFunc(v.patches[log], func(p patch) bool { return p.seq == seq })
			if len(v.patches[log]) == 0 {
				delete(v.patches, log)
			}
		})
	}
}

// dropRetired drops the retired extents, and adds them to dropped.
func dropRetired(u *update, v *inventory, dropped set[*extent]) {
	for _, e := range v.retired {
		dropExtent(u, e)
		dropped[e] = true
	}
	u.then(func(v *inventory) { v.forget(dropped) })
}

// dropExtent removes an extent's entry and table.
func dropExtent(u *update, e *extent) {
	u.dropEntry(e.seq)
	u.detached.Add(single(e.ID))
}

// forget takes retired extents out of the inventory, once the manifest no longer has them.
func (v *inventory) forget(extents set[*extent]) {
	isDropped := func(e *extent) bool { return extents[e] }
	objects := set[*remoteObject]{}
	for e := range extents {
		objects[e.object] = true
	}
	for o := range objects {
		o.extents = slices.DeleteFunc(o.extents, isDropped)
		v.touch(o)
	}
	v.retired = slices.DeleteFunc(v.retired, isDropped)
}
