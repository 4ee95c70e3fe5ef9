package wasm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

const (
	// storeFuel is the minimum budget of a store's call or batch. A store that runs out may lose all its data, so this
	// covers occasional work of its language runtime, such as garbage collection.
	storeFuel = 100_000_000
	// storeBudget limits a store's queued batches, in bytes.
	storeBudget = 16 << 20
	// documentPage is the number of documents that one call lists. Each has up to 1 MiB.
	documentPage = 16
	// applyBytes is the approximate size of the batches in one call.
	applyBytes = 1 << 20
)

// errLost means that a volatile store cannot be reopened after its instance has failed.
var errLost = fmt.Errorf("%w: the module's in-memory data is lost", storage.ErrStopped)

// storageDriver makes stores of a guest.
type storageDriver struct {
	plugin *plugin
	stores sync.Map // the set of open *applier
}

// Describe implements storage.Driver.
func (d *storageDriver) Describe() storage.Description { return *d.plugin.manifest.Storage }

// Open implements storage.Driver.
func (d *storageDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	o, err := d.plugin.open(ctx, frame.Storage, settings, h)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	a := &applier{opened: o, driver: d, space: storage.SpaceFrom(ctx), config: settings}
	o.storeContext = frame.StoreContext{
		Existing: storage.ExistingRequired(ctx), MaxWaste: a.space.MaxWaste, ReadOnly: readonly.Requested(ctx),
		Probe: readonly.ProbeRequested(ctx), Claim: claim.From(ctx),
	}
	opening, err := a.begin()
	if err != nil {
		return nil, opening, errors.Join(err, o.close())
	}
	o.storeContext.Existing = d.Describe().Capabilities&storage.Persistent != 0
	s := &store{Store: storage.NewSerial(a, opening, d.Describe().Limits, storeBudget), applier: a}
	s.addGauge(&opening)
	d.stores.Store(a, nil)
	return s, opening, nil
}

// applier is a guest that stores data. It has exactly one instance, because that holds the store's state.
type applier struct {
	space    storage.Space
	features atomic.Pointer[frame.StoreFeatures] // of the latest instance
	usage    *memoryUsage                        // nil for a persistent store

	mu sync.Mutex // held during calls; guards all below
	*opened
	driver     *storageDriver
	config     *option.Settings
	instance   *instance        // nil after it failed
	unreported *storage.Opening // set by a swap; Apply fails until Reopen has reported it
	owned      *program         // set by a swap
}

var _ storage.Applier = (*applier)(nil)

// begin starts the instance, which opens the store.
func (a *applier) begin() (storage.Opening, error) {
	a.storeContext.Limit = a.space.Limit()
	i, r, err := a.start()
	if err != nil {
		return storage.Opening{}, err
	}
	a.instance = i
	a.features.Store(new(r.Features))
	a.plugin.succeeded()
	a.storeMemory.Store(uint64(i.memory.Size()))
	return ownOpening(r.Opening), nil
}

// ownOpening returns o without references to the guest's memory.
func ownOpening(o storage.Opening) storage.Opening {
	o.Damage = ownDamage(o.Damage)
	return o
}

func ownDamage(list []storage.Damage) []storage.Damage {
	for i := range list {
		list[i].Key = bytes.Clone(list[i].Key)
	}
	return list
}

// ask calls the instance. use may read the reply, whose byte slices are valid only during that call. A failed instance
// is closed.
func (a *applier) ask(q *frame.Question, r *frame.Reply, use func()) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.askLocked(q, r, use)
}

// askLocked is ask for a caller who holds mu.
func (a *applier) askLocked(q *frame.Question, r *frame.Reply, use func()) error {
	if a.unreported != nil && q.Call == frame.Apply {
		return errSwapped
	}
	if a.instance == nil {
		return errLost
	}
	q.Now = a.hostState.host.Now()
	q.Context.Limit = a.space.Limit()
	batches := int64(max(len(q.Batches), 1))
	fuel := min(max(a.program.limits.fuel, storeFuel), math.MaxInt64/batches) * batches
	if err := a.instance.call(context.Background(), q, r, fuel); err != nil {
		a.end()
		a.plugin.failed(err)
		return fmt.Errorf("%w: %w", storage.ErrStopped, err)
	}
	a.storeMemory.Store(uint64(a.instance.memory.Size()))
	a.plugin.succeeded()
	use()
	return r.Failure
}

// end closes the instance. The caller holds mu.
func (a *applier) end() {
	a.instance.close()
	a.instance, a.unreported = nil, nil
	a.storeMemory.Store(0)
}

// Apply implements storage.Applier. The guest gets as many batches at a time as its memory has room for.
func (a *applier) Apply(_ context.Context, batches []*storage.Batch) (int, error) {
	for applied := 0; applied < len(batches); {
		overfull := a.overfull()
		if overfull && addsDefinition(batches[applied]) {
			return applied, batches[applied].Refuse(0, errOverfull)
		}
		var q frame.Question
		for size := 0; applied+len(q.Batches) < len(batches); {
			next := batches[applied+len(q.Batches)]
			size += next.Size()
			if (overfull || size > applyBytes) && len(q.Batches) > 0 {
				break
			}
			q.Batches = append(q.Batches, *next)
		}
		q.Call = frame.Apply
		var r frame.Reply
		err := a.ask(&q, &r, func() { a.usage.add(q.Batches[:min(max(r.Applied, 0), len(q.Batches))]) })
		if err == nil && r.Applied != len(q.Batches) {
			err = fmt.Errorf("%w: %d of %d batches were applied", ErrAnswer, r.Applied, len(q.Batches))
		}
		applied += min(max(r.Applied, 0), len(q.Batches))
		if err != nil {
			return min(applied, len(batches)-1), err
		}
	}
	return len(batches), nil
}

// Sync implements storage.Applier.
func (a *applier) Sync(context.Context) error {
	return a.ask(&frame.Question{Call: frame.Sync}, new(frame.Reply), func() {})
}

// Read implements storage.Applier.
func (a *applier) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	r := frame.Reply{Page: *f}
	err := a.ask(&frame.Question{Call: frame.Read, Query: q, Context: frame.ReadContext(ctx)}, &r, func() {})
	*f = r.Page
	return err
}

// Logs implements storage.Applier.
func (a *applier) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	var r frame.Reply
	err := a.ask(&frame.Question{Call: frame.Logs, Log: from, Count: int64(n)}, &r, func() {})
	return r.Logs, err
}

// Documents implements storage.Applier. It asks for a few at a time, because the guest copies them into its reply.
func (a *applier) Documents(_ context.Context, from, to []byte, n int) ([]storage.Document, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []storage.Document
	q := frame.Question{Call: frame.Documents, From: from, To: to, Bounded: to != nil}
	for {
		q.Count = int64(min(n-len(all), documentPage))
		var r frame.Reply
		err := a.askLocked(&q, &r, func() {
			for _, d := range r.Documents {
				d.Key = bytes.Clone(d.Key)
				d.Value = bytes.Clone(d.Value)
				all = append(all, d)
			}
		})
		if err != nil || len(all) >= n || len(r.Documents) < documentPage {
			return all, err
		}
		q.From = append(bytes.Clone(all[len(all)-1].Key), 0)
	}
}

// Check implements storage.Applier.
func (a *applier) Check(_ context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	var r frame.Reply
	err := a.ask(&frame.Question{Call: frame.Check, Cursor: cursor, Count: budget}, &r, func() {
		r.Slice.Cursor, r.Slice.Damage = bytes.Clone(r.Slice.Cursor), ownDamage(r.Slice.Damage)
	})
	return r.Slice, err
}

// Reopen implements storage.Applier. A persistent store whose instance has failed is opened by a new one.
func (a *applier) Reopen(context.Context) (storage.Opening, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if opening := a.unreported; opening != nil {
		a.unreported = nil
		return *opening, nil
	}
	if a.instance == nil && a.plugin.manifest.Storage.Capabilities&storage.Persistent != 0 {
		return a.begin()
	}
	var r frame.Reply
	err := a.askLocked(&frame.Question{Call: frame.Reopen}, &r, func() { r.Opening = ownOpening(r.Opening) })
	return r.Opening, err
}

// Close implements storage.Applier.
func (a *applier) Close(context.Context) (storage.State, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.driver.stores.Delete(a)
	state, err := a.shut()
	a.own(nil)
	return state, errors.Join(err, a.close())
}

// shut closes the store and its instance. The caller holds mu.
func (a *applier) shut() (storage.State, error) {
	var r frame.Reply
	err := a.askLocked(&frame.Question{Call: frame.Close}, &r, func() {})
	if a.instance != nil {
		a.end()
	}
	return r.State, err
}
