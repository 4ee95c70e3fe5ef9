//go:build integration

package jscluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// storeFault is what happens to the calls of one server.
type storeFault int32

const (
	noFault           storeFault = iota
	refusesAll                   // as a database that is down
	losesConfirmation            // the next write is applied, but reported as failed; then refusesAll
	refusesRecords               // the store opens, can be read, and takes writes without records
	isFull
	refusesReads // refusesAll, and records cannot be read either
	isFenced     // another server has opened the store
)

// fatalPayload makes each write fail that contains it.
const fatalPayload = "fatal"

// moveMarkers is the prefix of the documents that only a load of the streams lists.
const moveMarkers = "m/"

// restoredHost is a value of the option host at which the store has no faults.
const restoredHost = "restored"

// fallibleStore is the driver with which one server reaches a store that others may share.
type fallibleStore struct {
	data     *fallibleData
	fault    atomic.Int32 // a storeFault
	delay    atomic.Int64 // a time.Duration that each opening and each listing of documents takes
	listings atomic.Int64 // of documents, that have succeeded
	loadTime atomic.Int64 // a time.Duration for which the next load of the streams stands still
	// recordTime is a time.Duration for which each record of a write keeps the store busy.
	recordTime atomic.Int64

	commitTime time.Duration // of each write; set before the servers start
	mu         sync.Mutex    // guards the field below
	lastCommit chan struct{} // is closed when the latest write has been confirmed; nil before the first
}

// delayed returns a callback that confirms a write after commitTime, the earlier writes and its own records.
func (d *fallibleStore) delayed(b *storage.Batch, done func(error)) func(error) {
	busyTime := time.Duration(0)
	for _, op := range b.Ops {
		busyTime += time.Duration(len(op.Records)) * time.Duration(d.recordTime.Load())
	}
	if d.commitTime == 0 && d.recordTime.Load() == 0 {
		return done
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	earlier, confirmed := d.lastCommit, make(chan struct{})
	d.lastCommit = confirmed
	return func(err error) {
		time.AfterFunc(d.commitTime, func() {
			if earlier != nil {
				<-earlier
			}
			time.Sleep(busyTime)
			done(err)
			close(confirmed)
		})
	}
}

type fallibleData struct {
	mu    sync.Mutex
	store storage.Store
}

// fallibleOptions has the option by which a driver declares that it opens a store for reading without fencing it.
var fallibleOptions = option.NewTable(option.Switch("take_over").Doc("Unused."), option.Text("host").Doc("A name."))

// useFallibleStore gives the servers the store "db", and returns their drivers by name.
func useFallibleStore(t *testing.T, c *cluster) map[string]*fallibleStore {
	settings, err := conformance.Settings(t, memory.Driver{}.Describe().Options, "{}")
	check(t, err)
	data := new(fallibleData)
	data.store, _, err = memory.Driver{}.Open(t.Context(), settings, nil)
	check(t, err)
	drivers := make(map[string]*fallibleStore)
	for _, s := range c.Servers {
		drivers[s.Name] = &fallibleStore{data: data}
		s.Drivers.Storage = append(s.Drivers.Storage, drivers[s.Name])
		s.Settings.Config += "\nstorage { db { driver: fallible } }\n"
	}
	return drivers
}

func (d *fallibleStore) set(f storeFault) { d.fault.Store(int32(f)) }

func (d *fallibleStore) has(f storeFault) bool {
	current := storeFault(d.fault.Load())
	return current == f || current == refusesReads && f == refusesAll
}

func (d *fallibleStore) Describe() storage.Description {
	description := memory.Driver{}.Describe()
	description.Name = "fallible"
	description.Capabilities = storage.Persistent
	description.Options = fallibleOptions
	return description
}

func (d *fallibleStore) Open(
	ctx context.Context, settings *option.Settings, _ host.Host,
) (storage.Store, storage.Opening, error) {
	connection := fallibleConnection{d.data.store, d}
	if settings.String("host") == restoredHost {
		connection.driver = &fallibleStore{data: d.data}
	}
	time.Sleep(time.Duration(d.delay.Load()))
	if readonly.Requested(ctx) {
		return connection, storage.Opening{Unwritable: readonly.ErrRequested}, nil
	}
	opening, err := connection.Reopen(ctx)
	return connection, opening, err
}

type fallibleConnection struct {
	storage.Store
	driver *fallibleStore
}

func isFatal(op storage.Op) bool {
	return slices.ContainsFunc(op.Records, func(r storage.Record) bool {
		return bytes.Equal(r.Payload, []byte(fatalPayload))
	})
}

func (c fallibleConnection) Submit(b *storage.Batch, done func(error)) error {
	d, down := c.driver, fmt.Errorf("%w: %w", storage.ErrStopped, errDatabaseDown)
	switch {
	case d.has(isFull):
		return fmt.Errorf("%w: %w", storage.ErrStopped, storage.ErrFull)
	case d.has(isFenced):
		return fmt.Errorf("%w: %w", storage.ErrStopped, storage.ErrFenced)
	case d.has(losesConfirmation):
		d.set(refusesAll)
		return c.Store.Submit(b, func(error) { done(down) })
	case d.has(refusesAll), slices.ContainsFunc(b.Ops, isFatal):
		return down
	case d.has(refusesRecords) && slices.ContainsFunc(b.Ops, func(op storage.Op) bool { return len(op.Records) > 0 }):
		return down
	}
	return c.Store.Submit(b, d.delayed(b, done))
}

func (c fallibleConnection) Reopen(ctx context.Context) (storage.Opening, error) {
	if c.driver.has(refusesAll) {
		return storage.Opening{}, errDatabaseDown
	}
	c.driver.data.mu.Lock()
	defer c.driver.data.mu.Unlock()
	return c.Store.Reopen(ctx)
}

func (c fallibleConnection) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	time.Sleep(time.Duration(c.driver.delay.Load()))
	if string(from) == moveMarkers {
		time.Sleep(time.Duration(c.driver.loadTime.Swap(0)))
	}
	if c.driver.has(refusesAll) {
		return nil, errDatabaseDown
	}
	c.driver.listings.Add(1)
	return c.Store.Documents(ctx, from, to, n)
}

func (c fallibleConnection) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if c.driver.has(refusesReads) {
		return errDatabaseDown
	}
	return c.Store.Read(ctx, q, f)
}

func (fallibleConnection) Close(context.Context) (storage.State, error) { return storage.State{}, nil }
