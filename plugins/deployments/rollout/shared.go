package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/sdk/storage"
)

// A transform must last as long as the data that it guards, and a shared store may outlast all servers of its cluster.
// So its owner keeps a copy of the deployments there. The next owner has the cluster adopt those that it lacks, before
// it serves the store's streams.

const (
	// copyTimeout bounds how long a change waits for its copy in a shared store.
	copyTimeout = 10 * time.Second
	// adoptionTime bounds the wait for another server that adopts the same record.
	adoptionTime = 10 * time.Second
	// firstLeaderTime bounds the wait for a meta leader, without which no server opens a shared store.
	firstLeaderTime = 10 * time.Second
)

// ExpectsShared reports whether the server is new, and a shared store may still bring deployments into its cluster.
func (m *Manager) ExpectsShared() bool {
	// The cluster of an import is founded only after its servers have admitted clients.
	return m.Cluster != nil && m.Cluster.Meta.StoresAreJoining() && !m.Cluster.Topology().Importing
}

// AwaitShared returns when [Manager.ExpectsShared] no longer holds, no meta leader is elected in time, or ctx ends.
func (m *Manager) AwaitShared(ctx context.Context) {
	for began := time.Now(); m.ExpectsShared(); {
		if !m.Cluster.Meta.Current() && time.Since(began) > firstLeaderTime {
			m.Log.Warn("There is no meta leader; serving clients without the deployed transforms of the shared stores")
			return
		}
		if !wait.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// AttachShared is called for a shared store that this server has opened. If it succeeds, all online servers run the
// store's deployments, and the store has those of the cluster.
func (m *Manager) AttachShared(ctx context.Context, shared Store) error {
	ctx, leave, err := m.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if err := m.reconcile(ctx, true); errors.Is(err, meta.ErrNoLeader) || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	var foreign []*committed
	err = m.whileApplying(ctx, func() (err error) {
		foreign, err = m.takeForeign(ctx, shared)
		return err
	})
	if err != nil {
		return err
	}
	for _, c := range foreign {
		if err := m.awaitAdoption(ctx, c); err != nil {
			return fmt.Errorf("its streams need the deployed transform %q, which does not run: %w", c.Key(), err)
		}
	}
	return m.whileApplying(ctx, func() error {
		if err := m.copyTo(ctx, shared, m.currentRecords(nil)); err != nil {
			return fmt.Errorf("storing the deployed transforms in it: %w", err)
		}
		m.copies.stores = append(m.copies.stores, shared)
		return nil
	})
}

// takeForeign returns the records of a shared store that this cluster has not committed. It applies those that the
// cluster should adopt. The caller holds the applying lock.
func (m *Manager) takeForeign(ctx context.Context, shared Store) (foreign []*committed, err error) {
	stored, _, err := readStores(ctx, []Store{shared})
	if err != nil {
		return nil, err
	}
	recorded, err := m.clusterRecords()
	if err != nil {
		return nil, err
	}
	for _, c := range stored {
		known, e := recorded[c.Key()], m.entry(c.Key())
		if c.Cluster == m.Cluster.Meta.ID() {
			if known != nil || c.Current() == nil {
				continue
			}
			c.Cluster = meta.ID{} // the meta group has lost it
		}
		foreign = append(foreign, c)
		isSuperseded := known != nil && !m.isFromNewerBackup(&entry{committed: c}, &known.Record)
		isPending := e != nil && e.Cluster != m.Cluster.Meta.ID() && e.problem == nil && !c.newerThan(e.committed)
		if isSuperseded || isPending {
			continue
		}
		err := withSession(ctx, shared, func(from *session) error {
			return m.store.use(ctx, func(to *session) error { return from.copyModules(ctx, to) })
		})
		if err == nil {
			err = m.apply(ctx, c, false)
		}
		if err != nil {
			return nil, fmt.Errorf("loading its deployed transform %q: %w", c.Key(), err)
		}
	}
	return foreign, nil
}

// awaitAdoption returns when the cluster has a record with the key of a foreign one, and the online servers run it.
func (m *Manager) awaitAdoption(ctx context.Context, foreign *committed) error {
	for began := time.Now(); ; {
		e := m.entry(foreign.Key())
		if e == nil {
			return nil // it has been removed
		}
		if e.Cluster == m.Cluster.Meta.ID() {
			c := &coordinator{Manager: m, Owner: e.Owner, Name: e.Name, id: e.ID}
			return c.confirmAll()
		}
		if time.Since(began) > adoptionTime {
			return errors.New("the cluster has not adopted it yet")
		}
		if err := m.adopt(ctx, e); err != nil {
			return err
		}
		if !wait.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// sharedCopies are the copies of the deployments in shared stores. The applying lock guards them.
type sharedCopies struct {
	stores []Store
	// databases is set once a single server has read the copies in its databases, and may replace them.
	databases bool
	behind    bool // a store has missed a change
}

// currentRecords returns the records of the entries by key, with one that is about to replace its entry, or nil.
func (m *Manager) currentRecords(next *committed) map[string]*committed {
	records := make(map[string]*committed)
	for _, e := range m.snapshot() {
		records[e.Key()] = e.committed
	}
	if next != nil {
		records[next.Key()] = next
	}
	return records
}

// updateCopies writes the records to the shared stores that are still open. next may be nil. The caller holds the
// applying lock.
func (m *Manager) updateCopies(ctx context.Context, next *committed) (failures error) {
	m.copies.stores = slices.DeleteFunc(m.copies.stores, func(s Store) bool { return s.Status().Phase == "closed" })
	for _, shared := range m.copies.stores {
		limited, cancel := context.WithTimeout(ctx, copyTimeout)
		err := m.copyTo(limited, shared, m.currentRecords(next))
		cancel()
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("copying them to store %q: %w", shared.Name(), err))
		}
	}
	if m.copies.databases {
		failures = m.copyToDatabases(ctx, m.currentRecords(next))
	}
	m.copies.behind = failures != nil
	return failures
}

// copyChange is updateCopies for a change that takes effect in any case. After a failure, maintain tries again.
func (m *Manager) copyChange(ctx context.Context, next *committed) {
	if err := m.updateCopies(ctx, next); err != nil {
		signal(m.wake)
	}
}

// retryCopies updates the copies if one has missed a change.
func (m *Manager) retryCopies(ctx context.Context) error {
	return m.whileApplying(ctx, func() error {
		if !m.copies.behind {
			return nil
		}
		return m.updateCopies(ctx, nil)
	})
}

// copyTo makes a shared store hold the records that the cluster has committed, with their modules, and no others.
func (m *Manager) copyTo(ctx context.Context, shared Store, records map[string]*committed) error {
	return withSession(ctx, shared, func(s *session) error {
		stored, err := s.records(ctx)
		if err != nil {
			return err
		}
		listed, err := s.modules(ctx)
		if err != nil {
			return err
		}
		used := make(map[storage.LogID]bool)
		for _, key := range slices.Sorted(maps.Keys(records)) {
			c := records[key]
			used[moduleLog(driverMarkerDigest)] = used[moduleLog(driverMarkerDigest)] || c.needsMarker()
			for _, digest := range c.modules() {
				used[moduleLog(digest)] = true
			}
			if c.Cluster != m.Cluster.Meta.ID() {
				continue
			}
			isStored := slices.ContainsFunc(stored, func(old *committed) bool { return old.ID == c.ID })
			if err := m.copyRecord(ctx, s, c, isStored, listed); err != nil {
				return err
			}
		}
		for _, old := range stored {
			if records[old.Key()] != nil {
				continue
			}
			if err := s.deleteRecord(ctx, old.Key()); err != nil {
				return err
			}
		}
		return s.dropModules(ctx, used)
	})
}

// copyRecord writes a record after its modules. A module that this server lacks follows once it has been fetched.
func (m *Manager) copyRecord(
	ctx context.Context, to *session, c *committed, isStored bool, listed []storage.LogID,
) error {
	for _, digest := range c.modules() {
		if isStored && slices.Contains(listed, moduleLog(digest)) {
			continue
		}
		module, err := m.store.module(ctx, digest)
		if err != nil {
			continue
		}
		if err := to.putModule(ctx, digest, module); err != nil {
			return err
		}
	}
	if isStored {
		return nil
	}
	return to.putRecord(ctx, c)
}

// Reread makes a single server run the records that its stores have now, after another server has had one of those.
func (m *Manager) Reread(ctx context.Context) error {
	ctx, leave, err := m.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return m.whileApplying(ctx, func() error {
		stored, err := m.store.records(ctx)
		if err != nil {
			return err
		}
		copies, err := readCopies(ctx, m.Stores(), stored)
		if err != nil {
			return err
		}
		for _, c := range stored {
			old := m.entry(c.Key())
			if old != nil && old.ID == c.ID {
				continue
			}
			if err := m.apply(ctx, c, true); err != nil {
				m.Log.Error("A deployed transform cannot be loaded", "transform", c.Key(), "error", err)
				m.installPlaceholder(ctx, c, m.entry(c.Key()), err) // the store has committed it
				signal(m.wake)
			}
		}
		m.restoreCopies(ctx, copies)
		return nil
	})
}
