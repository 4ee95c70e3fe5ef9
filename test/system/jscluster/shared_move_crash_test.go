//go:build integration

package jscluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/sql/mysql"
	"github.com/trellismq/trellis/storage-drivers/sql/postgres"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// moveStep is a write that a move makes.
type moveStep struct {
	store   string
	kind    storage.OpKind
	key     string // the prefix of a document's key
	written bool   // the step is reached when the write is done, not when it begins
}

func (s moveStep) matches(store string, b *storage.Batch) bool {
	return store == s.store && slices.ContainsFunc(b.Ops, func(op storage.Op) bool {
		return op.Kind == s.kind && bytes.HasPrefix(op.Document.Key, []byte(s.key))
	})
}

// storeFaults acts on the stores of one server.
type storeFaults struct {
	dead       atomic.Bool  // nothing reaches them
	metaFrozen wait.RWMutex // held while the store of the meta group completes no write

	mu    sync.Mutex
	traps []stepTrap // only the first is armed
}

type stepTrap struct {
	moveStep
	action func()
}

// at runs an action when the server reaches a step, after those of earlier calls.
func (f *storeFaults) at(step moveStep, action func()) (reached <-chan struct{}) {
	done := make(chan struct{})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.traps = append(f.traps, stepTrap{step, func() { action(); close(done) }})
	return done
}

func (f *storeFaults) take(store string, b *storage.Batch) *stepTrap {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.traps) == 0 || !f.traps[0].matches(store, b) {
		return nil
	}
	trap := &f.traps[0]
	f.traps = f.traps[1:]
	return trap
}

// trappedDriver is a driver under another name, which is also that of its one store.
type trappedDriver struct {
	storage.Driver
	name, store string
	faults      *storeFaults
}

func (d trappedDriver) Describe() storage.Description {
	description := d.Driver.Describe()
	description.Name = d.name
	return description
}

func (d trappedDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	if d.faults.dead.Load() {
		return nil, storage.Opening{}, errKilled
	}
	store, opening, err := d.Driver.Open(ctx, settings, h)
	return trappedStore{store, d}, opening, err
}

type trappedStore struct {
	storage.Store
	driver trappedDriver
}

var errKilled = errors.New("the server was killed")

func (s trappedStore) Submit(b *storage.Batch, done func(error)) error {
	trap := s.driver.faults.take(s.driver.store, b)
	if trap != nil && !trap.written {
		trap.action()
	}
	if s.driver.faults.dead.Load() {
		go done(errKilled)
		return nil
	}
	return s.Store.Submit(b, func(err error) {
		if trap != nil && trap.written {
			trap.action()
		}
		done(err)
	})
}

func (s trappedStore) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.driver.faults.dead.Load() {
		return storage.Opening{}, errKilled
	}
	return s.Store.Reopen(ctx)
}

// crashCluster has the local store main and the shared store db, and servers that fail at a step of a move.
type crashCluster struct {
	*cluster
	faults map[string]*storeFaults
}

func startCrashCluster(t *testing.T, block string) *crashCluster {
	dir := t.TempDir()
	c := &crashCluster{reserveCluster(t, 3), make(map[string]*storeFaults)}
	c.UseMemoryNetwork()
	for _, s := range c.Servers {
		faults := new(storeFaults)
		c.faults[s.Name] = faults
		s.Drivers = new(testcluster.Drivers(
			trappedDriver{file.Driver{}, "trapped", "main", faults},
			trappedDriver{freezingDriver{file.Driver{}, &faults.metaFrozen}, "freezing", "meta", faults},
			trappedDriver{postgres.Driver{}, "postgres", "db", faults},
			trappedDriver{mysql.Driver{}, "mysql", "db", faults},
		))
		s.Settings.Config += fmt.Sprintf(`storage { default: main, replicated: meta, db %s
			main { driver: trapped, dir: %q, journal_size: 1MB }, meta { driver: freezing, dir: %q, journal_size: 1MB }
		}`, block, filepath.Join(dir, s.Name), filepath.Join(dir, s.Name+"-meta"))
	}
	c.start()
	return c
}

func (c *crashCluster) await(reached <-chan struct{}) {
	c.t.Helper()
	select {
	case <-reached:
	case <-time.After(testcluster.Patience):
		c.t.Fatal("the step was not reached")
	}
}

// corpse is what a server has on its disk when it is killed, besides its stores.
type corpse struct {
	server    *testcluster.Server
	path      string
	catalogue []byte
	heal      func()
}

func (c *crashCluster) corpseOf(s *testcluster.Server) *corpse {
	return &corpse{server: s, path: filepath.Join(s.Node().Options().JetStream.StoreDir, "trellis.catalogue")}
}

// noteCatalogue makes the server lose its later writes to the catalogue.
func (c *crashCluster) noteCatalogue(k *corpse) {
	var err error
	k.catalogue, err = os.ReadFile(k.path)
	if err != nil {
		c.t.Error(err)
	}
}

// kill lets nothing more leave a server, to the network or to a disk.
func (c *crashCluster) kill(k *corpse) {
	k.heal = c.isolate(k.server)
	c.faults[k.server.Name].dead.Store(true)
	if k.catalogue == nil {
		c.noteCatalogue(k)
	}
}

// restart starts a killed server, at once or after its shared store has failed over.
func (c *crashCluster) restart(k *corpse, failOver bool) {
	c.t.Helper()
	k.server.Stop()
	check(c.t, os.WriteFile(k.path, k.catalogue, 0o600))
	k.heal()
	if failOver {
		c.sharedOwner(k.server.Name)
	}
	c.faults[k.server.Name].dead.Store(false)
	k.server.Start()
}

// stepsOfMove returns the writes of a move, in their order.
func stepsOfMove(source, target string) map[string]moveStep {
	return map[string]moveStep{
		"1 before the copy is created":    {store: target, kind: storage.Create},
		"2 before the source is marked":   {store: source, kind: storage.Put, key: "m/"},
		"3 with a part of the messages":   {store: target, kind: storage.Append, written: true},
		"4 before the consumers":          {store: target, kind: storage.Put, key: "s/"},
		beforeCommit:                      {store: target, kind: storage.Put, key: "s/", written: true},
		beforeCatalogue:                   {store: source, kind: storage.Drop},
		"7 before the source is deleted":  {store: source, kind: storage.Drop},
		"8 before the target is unmarked": {store: source, kind: storage.Drop, written: true},
	}
}

const (
	beforeCommit    = "5 before the commit"
	beforeCatalogue = "6 after the commit"
)

// thereAndBack moves a stream into the shared store and out again under load. fault runs for each move, and starts it.
func (c *crashCluster) thereAndBack(fault func(owner *testcluster.Server, source, target string, start func())) {
	t, owner := c.t, c.sharedOwner()
	app := connect(t, c.except(owner.Name)[0], "app")
	app.create("S", 1, on(owner.Name))
	load := app.newTraffic("S")
	for _, stores := range [][2]string{{"main", "db"}, {"db", "main"}} {
		owner = c.sharedOwner()
		app = connect(t, c.except(owner.Name)[0], "app")
		load.during(app, func() {
			var editing sync.WaitGroup // its response may be lost with the server
			defer editing.Wait()
			fault(owner, stores[0], stores[1], func() { editing.Go(func() { app.edit("S", inStore(stores[1])) }) })
			c.awaitCopies("S", stores[1])
			c.awaitHealthy()
		})
	}
	for _, s := range c.Servers {
		if s.Log.Count("Messages are lost") > 0 {
			t.Errorf("%s has reported a loss", s.Name)
		}
	}
}

func TestSharedMoveSurvivesAKillAtEachStep(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"postgres", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			block := startDatabase(t, driver)
			for name := range stepsOfMove("", "") {
				critical := name == beforeCommit || name == beforeCatalogue
				for _, failOver := range []bool{true, false} {
					usual := driver == "postgres" && failOver || critical && failOver == (driver == "mysql")
					if !testsize.Pick(usual, true) {
						continue
					}
					t.Run(fmt.Sprintf("%s, failover %t", name, failOver), func(t *testing.T) {
						t.Parallel()
						testKillAtStep(t, block(fmt.Sprintf("s%c_%t_", name[0], failOver)), name, failOver)
					})
				}
			}
		})
	}
}

func testKillAtStep(t *testing.T, block, name string, failOver bool) {
	c := startCrashCluster(t, block)
	c.thereAndBack(func(owner *testcluster.Server, source, target string, start func()) {
		k, faults, steps := c.corpseOf(owner), c.faults[owner.Name], stepsOfMove(source, target)
		if name == beforeCatalogue && target == "db" { // a local target is entered before the commit
			faults.at(steps[beforeCommit], func() { c.noteCatalogue(k) })
		}
		reached := faults.at(steps[name], func() { c.kill(k) })
		start()
		c.await(reached)
		c.restart(k, failOver)
	})
}

func TestSharedMoveSurvivesOtherFaults(t *testing.T) {
	t.Parallel()
	block := startDatabase(t, "postgres")
	for _, victim := range []string{"sender", "owner"} {
		t.Run("a kill of the "+victim+" on the way to the owner", func(t *testing.T) {
			t.Parallel()
			testKillOnTheWay(t, block(victim+"_"), victim == "owner")
		})
	}
	t.Run("a commit whose outcome comes late", func(t *testing.T) {
		t.Parallel()
		c := startCrashCluster(t, block("late_"))
		c.thereAndBack(func(owner *testcluster.Server, source, target string, start func()) {
			givenUp := func() int { // a leader that loses its place may know that the commit has failed
				return owner.Log.Count("say whether it has moved") + owner.Log.Count("Failed to move stream")
			}
			faults, before := c.faults[owner.Name], givenUp()
			reached := faults.at(stepsOfMove(source, target)[beforeCommit], faults.metaFrozen.Lock)
			start()
			c.await(reached)
			defer faults.metaFrozen.Unlock()
			poll.Until(t, func() error {
				if givenUp() == before {
					return errors.New("the commit has not timed out")
				}
				return nil
			})
		})
	})
}

func testKillOnTheWay(t *testing.T, block string, killOwner bool) {
	c := startCrashCluster(t, block)
	owner := c.sharedOwner()
	others := c.except(owner.Name)
	app := connect(t, others[1], "app")
	app.create("S", 1, on(others[0].Name))
	k := c.corpseOf(others[0])
	if killOwner {
		k = c.corpseOf(owner)
	}
	app.newTraffic("S").during(app, func() {
		var editing sync.WaitGroup
		defer editing.Wait()
		reached := c.faults[owner.Name].at(moveStep{store: "main", kind: storage.Append}, func() { c.kill(k) })
		editing.Go(func() { app.edit("S", inStore("db")) })
		c.await(reached)
		c.restart(k, killOwner)
		c.awaitCopies("S", "db")
	})
}
