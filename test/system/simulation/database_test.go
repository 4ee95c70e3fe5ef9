//go:build simulation

package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/simkit"
)

// A commit takes a round trip, and the time for its bytes.
const (
	commitTime     = 10 * time.Millisecond
	bytesPerSecond = 10 << 20
	commitBytes    = 256 << 10 // that the driver asks for
)

var errDatabaseDown = errors.New("the database system is shutting down")

// database stands for a PostgreSQL server that all servers share. It never loses a commit.
type database struct {
	restarting atomic.Bool // a fault has it, until the streams have had some time to catch up

	mu        sync.Mutex
	data      storage.Store       // nil before the first connection
	owner     *databaseConnection // that has opened the latest epoch; nil before the first
	down      bool
	stoppedAt time.Time // the start of the latest outage
	// inDoubt says that the next batch is committed, although the connection fails.
	inDoubt bool
}

// stop breaks the connections, and refuses new ones.
func (db *database) stop(inDoubt bool) {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.stoppedAt = time.Now()
	db.down = true
	db.inDoubt = inDoubt
	if db.owner != nil {
		db.owner.broken = true
	}
}

func (db *database) isDown() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.down
}

func (db *database) hasStoppedSince(t time.Time) bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.stoppedAt.After(t)
}

func (db *database) start() {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.down = false
	db.inDoubt = false
}

// databaseDriver connects a process to the database.
type databaseDriver struct{ process *process }

func (databaseDriver) Describe() storage.Description {
	return storage.Description{
		Name: "database", Summary: "a simulated database server", Capabilities: storage.Persistent,
		Options: option.NewTable(option.Switch("take_over")), // it honours claims
		Limits:  memory.Driver{}.Describe().Limits,
	}
}

func (d databaseDriver) Open(
	ctx context.Context, _ *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	db, claimed := &d.process.server.w.database, claim.From(ctx)
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.data == nil {
		settings, err := conformance.Settings(d.process.server.w.t, memory.Driver{}.Describe().Options, "{}")
		must(err)
		db.data, _, err = memory.Driver{}.Open(ctx, settings, h)
		must(err)
	}
	c := &databaseConnection{db: db, process: d.process, key: claimed.Key}
	if err := c.reachLocked(); err != nil {
		return nil, storage.Opening{}, err
	}
	if readonly.Requested(ctx) {
		return c, storage.Opening{Class: storage.SurvivesPower, Unwritable: readonly.ErrRequested}, nil
	}
	if claimed.Role != claim.None && db.owner != nil && db.owner.resistsLocked(claimed) {
		return nil, storage.Opening{}, errors.Join(claim.ErrOwned, claim.ErrTemporary)
	}
	return c, c.beginEpochLocked(ctx), nil
}

// databaseConnection is an open store. database.mu guards its flags.
type databaseConnection struct {
	db      *database
	process *process
	key     string // of its claim

	broken bool // by a restart of the database, until Reopen
	closed bool
}

// resistsLocked reports whether an owner keeps the store from a claimant.
func (c *databaseConnection) resistsLocked(claimed claim.Claim) bool {
	isSucceeded := slices.Contains(strings.Split(claimed.Succeeds, "\n"), c.key)
	return !c.closed && !c.broken && !c.process.killed.Load() && !isSucceeded
}

func (c *databaseConnection) beginEpochLocked(ctx context.Context) storage.Opening {
	opening, err := c.db.data.Reopen(ctx)
	must(err)
	c.db.owner = c
	c.broken = false
	opening.Class = storage.SurvivesPower
	opening.BatchBytes = commitBytes
	return opening
}

func (c *databaseConnection) reachLocked() error {
	if c.db.down || c.process.killed.Load() {
		return errDatabaseDown
	}
	return nil
}

func (c *databaseConnection) reach() error {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	return c.reachLocked()
}

// writableLocked returns the error with which the store has stopped.
func (c *databaseConnection) writableLocked() error {
	switch {
	case c.broken, c.reachLocked() != nil:
		return fmt.Errorf("%w: %w", storage.ErrStopped, errDatabaseDown)
	case c.db.owner != c:
		return storage.ErrFenced
	}
	return nil
}

func (c *databaseConnection) Submit(batch *storage.Batch, done func(error)) error {
	db := c.db
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.inDoubt && db.owner == c && !c.process.killed.Load() {
		db.inDoubt = false
		return db.data.Submit(batch, func(error) { done(errDatabaseDown) })
	}
	if err := c.writableLocked(); err != nil {
		return err
	}
	return db.data.Submit(batch, done)
}

func (c *databaseConnection) Sync(context.Context) error {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	return c.writableLocked()
}

func (c *databaseConnection) Reopen(ctx context.Context) (storage.Opening, error) {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	if err := c.reachLocked(); err != nil {
		return storage.Opening{}, err
	}
	if c.db.owner != c {
		return storage.Opening{}, storage.ErrFenced
	}
	return c.beginEpochLocked(ctx), nil
}

func (c *databaseConnection) Close(context.Context) (storage.State, error) {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	c.closed = true
	return storage.State{}, nil
}

func (c *databaseConnection) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if err := c.reach(); err != nil {
		return err
	}
	return c.db.data.Read(ctx, q, f)
}

func (c *databaseConnection) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	if err := c.reach(); err != nil {
		return nil, err
	}
	return c.db.data.Logs(ctx, from, n)
}

func (c *databaseConnection) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	if err := c.reach(); err != nil {
		return nil, err
	}
	return c.db.data.Documents(ctx, from, to, n)
}

func (c *databaseConnection) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	if err := c.reach(); err != nil {
		return storage.CheckSlice{}, err
	}
	return c.db.data.Check(ctx, cursor, budget)
}

// distantDatabase makes the commits of the streams in the database take virtual time.
type distantDatabase struct{ engine.Stores }

func (d distantDatabase) Open(ctx context.Context, name string) (engine.Session, error) {
	if name != databaseStore {
		return d.Stores.Open(ctx, name)
	}
	var unsent atomic.Int64 // bytes
	return simkit.SlowStores{
		Stores:  d.Stores,
		Inspect: func(b *storage.Batch) { unsent.Add(int64(b.Size())) },
		Delay:   func() { time.Sleep(commitTime + time.Duration(unsent.Swap(0))*time.Second/bytesPerSecond) },
	}.Open(ctx, name)
}
