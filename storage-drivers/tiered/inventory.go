package tiered

import (
	"slices"
	"sort"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

type set[T comparable] map[T]bool

// inventory is the manifest in memory: which records are in which objects. store.mu guards it.
type inventory struct {
	seq     uint64 // of the last entry applied
	head    format.Head
	headSeq uint64
	grace   format.Grace                 // for the next token; see beginGrace
	logs    map[storage.LogID]*remoteLog // those with extents
	objects map[uint64]*remoteObject
	patches map[storage.LogID][]patch
	live    format.Totals // of all extents

	// Work for the worker:
	removals  []storedRemoval    // still in the manifest
	changed   set[*extent]       // their entries lack some of those removals
	uncounted set[*remoteLog]    // logs with uncounted extents
	retired   []*extent          // without records, and still in the manifest
	review    set[*remoteObject] // may need to be rewritten or deleted
	urgent    bool               // the worker should not wait for its next tick
}

// remoteLog is the part of a log that is in objects. The local store has only records above it.
type remoteLog struct {
	extents   []*extent // in ascending order of their spans
	live      format.Totals
	uncounted set[*extent]
	damaged   set[*extent]
}

// extent is a run of records in an object. Its Dead, Live and First change; the other stored fields do not.
type extent struct {
	format.Extent
	seq     uint64 // of its entry in the manifest
	object  *remoteObject
	span    storage.Range // Range without the dead sequences at its ends
	retired bool

	uncounted []storage.Range // the parts of Dead that Live and First do not reflect yet
	counts    uint64          // how often it was counted
	revision  uint64          // how often Dead has grown

	damage     format.Ranges // known to be unreadable
	corrupt    format.Ranges // the part of damage that was read; the rest is missing
	damageWhy  string
	damageSeen time.Time
}

// remoteObject is an object that may exist in the bucket.
type remoteObject struct {
	format.Object
	seq     uint64    // of its entry in the manifest
	extents []*extent // that the manifest lists, including retired ones
	unsaved bool      // its entry lacks Erase

	// doubtful means that its upload is not known to have ended, so it could still appear after it is deleted.
	doubtful bool
	deleted  bool      // the first of two times
	touched  bool      // changed since the worker last looked
	changed  time.Time // when the worker last saw that
	sparse   time.Time // since when most of it is dead
	retryAt  time.Time // before which it is neither rewritten nor deleted

	retainUntil time.Time // before which it is not deleted, because a copy of the store may need it
	missing     bool      // the latest download did not find it
}

type storedRemoval struct {
	seq uint64
	*format.Removal
}

type patch struct {
	seq uint64
	storage.Range
}

func newInventory() *inventory {
	return &inventory{
		logs: make(map[storage.LogID]*remoteLog), objects: make(map[uint64]*remoteObject),
		patches: make(map[storage.LogID][]patch), changed: set[*extent]{}, uncounted: set[*remoteLog]{},
		review: set[*remoteObject]{},
	}
}

// add applies an entry of the manifest.
func (v *inventory) add(seq uint64, entry format.Entry) {
	switch entry := entry.(type) {
	case *format.Head:
		v.head = *entry
		v.headSeq = seq
	case *format.Object:
		o := &remoteObject{Object: *entry, seq: seq, doubtful: true}
		v.objects[o.ID] = o
		v.touch(o)
	case *format.Extent:
		v.addExtent(seq, entry)
	case *format.Removal:
		v.removals = append(v.removals, storedRemoval{seq, entry})
		for _, r := range entry.Ranges {
			for _, e := range v.overlapping(entry.Log, r) {
				v.remove(e, r, entry.Erase)
			}
		}
	case *format.Patch:
		v.patches[entry.Log] = append(v.patches[entry.Log], patch{seq, entry.Range})
		for _, e := range v.overlapping(entry.Log, entry.Range) {
			v.touch(e.object)
		}
	}
}

func (v *inventory) touch(o *remoteObject) {
	o.touched = true
	v.review[o] = true
}

// addExtent adds an extent, and applies the removals that came while it was being uploaded.
func (v *inventory) addExtent(seq uint64, stored *format.Extent) {
	e := &extent{Extent: *stored, seq: seq, object: v.objects[stored.Object], span: stored.Dead.Trim(stored.Range)}
	e.object.extents = append(e.object.extents, e)
	e.object.doubtful = false
	l := v.logs[e.Log]
	if l == nil {
		l = &remoteLog{uncounted: set[*extent]{}, damaged: set[*extent]{}}
		v.logs[e.Log] = l
	}
	l.extents = slices.Insert(l.extents, l.from(e.span.First), e)
	l.live.Add(e.Live)
	v.live.Add(e.Live)
	if e.Live.Count == 0 {
		v.retire(e)
	}
	missed := sort.Search(len(v.removals), func(i int) bool { return v.removals[i].seq > e.AsOf })
	for _, removal := range v.removals[missed:] {
		if removal.Log != e.Log {
			continue
		}
		for _, r := range removal.Ranges {
			v.remove(e, r, removal.Erase)
		}
	}
}

// from returns the index of the first extent whose span ends at or above seq.
func (l *remoteLog) from(seq uint64) int {
	return sort.Search(len(l.extents), func(i int) bool { return l.extents[i].span.Last >= seq })
}

// overlapping returns the extents whose spans overlap a range.
func (v *inventory) overlapping(log storage.LogID, r storage.Range) []*extent {
	l := v.logs[log]
	if l == nil {
		return nil
	}
	from := l.from(r.First)
	to := from
	for to < len(l.extents) && l.extents[to].span.First <= r.Last {
		to++
	}
	return slices.Clone(l.extents[from:to])
}

// remove removes the records in a range from an extent.
func (v *inventory) remove(e *extent, r storage.Range, erase bool) {
	r = format.Overlap(r, e.Range)
	if format.Empty(r) {
		return
	}
	v.touch(e.object)
	if erase && !e.object.Erase {
		e.object.Erase = true
		e.object.unsaved = true
		v.urgent = true
	}
	fresh := format.Ranges{r}
	for _, dead := range e.Dead.Within(r) {
		fresh.Remove(dead)
	}
	if e.retired || len(fresh) == 0 {
		return
	}
	e.Dead.Add(r)
	span := e.Dead.Trim(e.Range)
	if format.Empty(span) {
		v.retire(e)
		return
	}
	e.span = span
	e.revision++
	e.uncounted = append(e.uncounted, fresh...)
	l := v.logs[e.Log]
	l.uncounted[e] = true
	v.uncounted[l] = true
	v.changed[e] = true
}

// retire takes an extent out of its log, unless that has happened.
func (v *inventory) retire(e *extent) {
	if e.retired {
		return
	}
	l := v.logs[e.Log]
	if i := l.from(e.span.First); i == 0 {
		l.extents[0] = nil
		l.extents = l.extents[1:]
	} else {
		l.extents = slices.Delete(l.extents, i, i+1)
	}
	l.live.Subtract(e.Live)
	v.live.Subtract(e.Live)
	delete(l.uncounted, e)
	delete(l.damaged, e)
	delete(v.changed, e)
	if len(l.extents) == 0 {
		delete(v.logs, e.Log)
		delete(v.uncounted, l)
	}
	e.retired = true
	v.retired = append(v.retired, e)
	v.touch(e.object)
}

// boundary returns the highest sequence of a log that may be in an object, or 0.
func (v *inventory) boundary(log storage.LogID) uint64 {
	l := v.logs[log]
	if l == nil {
		return 0
	}
	return l.extents[len(l.extents)-1].span.Last
}

func (v *inventory) boundaries() map[storage.LogID]uint64 {
	all := make(map[storage.LogID]uint64, len(v.logs))
	for log := range v.logs {
		all[log] = v.boundary(log)
	}
	return all
}

// locate returns the first extent, or with reverse the last, that may have records in a range, and their range.
func (v *inventory) locate(log storage.LogID, r storage.Range, reverse bool) (*extent, storage.Range) {
	l := v.logs[log]
	if l == nil {
		return nil, r
	}
	i, step := l.from(r.First), 1
	if reverse {
		i = sort.Search(len(l.extents), func(i int) bool { return l.extents[i].span.First > r.Last }) - 1
		step = -1
	}
	for ; i >= 0 && i < len(l.extents); i += step {
		e := l.extents[i]
		part := format.Overlap(e.span, r)
		if format.Empty(part) {
			break
		}
		part = e.Dead.Trim(part)
		if !format.Empty(part) {
			return e, part
		}
	}
	return nil, r
}

// patchesOf returns the patches for a range of an extent. Those that are older than the extent were for another one.
func (v *inventory) patchesOf(e *extent, r storage.Range) (patches []patch) {
	for _, p := range v.patches[e.Log] {
		if p.seq > e.ID && !format.Empty(format.Overlap(p.Range, r)) {
			patches = append(patches, p)
		}
	}
	return patches
}

// markDamaged records that a range of an extent cannot be read.
func (v *inventory) markDamaged(e *extent, r storage.Range, why string) {
	e.damage.Add(r)
	e.damageWhy = why
	e.damageSeen = time.Now()
	if l := v.logs[e.Log]; l != nil && !e.retired {
		l.damaged[e] = true
	}
}

// unrepaired returns the known damage of an extent, without the ranges that are patched or removed.
func (v *inventory) unrepaired(e *extent) (ranges format.Ranges) {
	damage := e.damage.Within(e.span)
	for _, p := range v.patchesOf(e, e.span) {
		damage.Remove(p.Range)
	}
	for _, r := range damage {
		r = e.Dead.Trim(r)
		if !format.Empty(r) {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

// damageOf describes damage in a range of an extent.
func (e *extent) damageOf(r storage.Range) storage.Damage {
	return storage.Damage{
		Log: e.Log, Range: r, Where: "object " + e.object.Key(), Why: e.damageWhy, Acknowledged: true,
		Missing: !format.Empty(e.corrupt.Trim(r)),
	}
}
