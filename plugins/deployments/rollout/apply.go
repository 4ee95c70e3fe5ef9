package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	// orphanTime is how long a module is kept while a change that needs it may still be committed.
	orphanTime = 10 * time.Minute
	// barrierTimeout bounds one attempt to reach the meta leader.
	barrierTimeout = 3 * time.Second
)

var errLoading = errors.New("the version is being loaded")

// apply stores a record, unless it comes from the store, and installs its version. If that cannot be opened, a
// placeholder runs, because the previous version may cover less. The caller holds the applying lock.
func (m *Manager) apply(ctx context.Context, c *committed, stored bool) error {
	key := c.Key()
	old := m.entry(key)
	next := &entry{committed: c}
	// The pipeline stays as it is if the record is only stored again: after an adoption, an identical deployment or a
	// failed write.
	kept := old != nil && (old.instance != nil || old.Current() == nil) &&
		string(encode(old.latest())) == string(encode(c.latest()))
	var err error
	switch {
	case kept:
		next.instance = old.instance
	case c.Current() != nil:
		if m.unconfirmed.Load() && len(m.reserved()) == 0 { // a missed change, which may take long to fetch and compile
			m.installPlaceholder(ctx, c, old, errLoading)
			old = m.entry(key)
		}
		next.instance, err = m.instanceFor(ctx, c)
	}
	if err != nil {
		if m.Cluster != nil || old == nil || old.instance == nil { // a single server has not committed it yet
			m.installPlaceholder(ctx, c, old, err)
		}
		return err
	}
	if !stored {
		next.problem = m.store.putRecord(ctx, c)
	}
	if next.problem != nil && m.Cluster == nil { // the store decides
		if next.instance != nil && !kept {
			next.instance.Close()
		}
		return fmt.Errorf("storing the deployment: %w", next.problem)
	}
	if !kept {
		m.install(next, old)
	}
	m.copyChange(ctx, c) // before the entry, which confirms the change
	m.mu.Lock()
	m.entries[key] = next
	m.collectSoonLocked(0)
	m.mu.Unlock()
	m.release(key, c.ID, true)
	signal(m.installed)
	signal(m.applied)
	if next.problem != nil {
		return fmt.Errorf("storing the deployment: %w", next.problem)
	}
	return nil
}

// instanceFor returns the instance that was prepared for a record, or opens one.
func (m *Manager) instanceFor(ctx context.Context, c *committed) (Instance, error) {
	prepared := m.takePrepared(c.Key(), c.ID)
	if prepared != nil && !prepared.IsOutdated() {
		return prepared, nil
	}
	if prepared != nil { // a reload has come between
		defer prepared.Close()
	}
	candidate := &Candidate{Owner: c.Owner, Name: c.Name, Version: c.Current(), Committed: true}
	fetched, err := m.loadModule(ctx, candidate, "")
	if err != nil {
		return nil, err
	}
	return m.openAndStore(ctx, candidate, fetched)
}

// openAndStore opens a version, and then stores its module if that was fetched.
func (m *Manager) openAndStore(ctx context.Context, c *Candidate, fetched bool) (Instance, error) {
	instance, err := m.Runtime.Open(ctx, c)
	if err != nil || !fetched {
		return instance, err
	}
	if err := m.store.putModule(ctx, c.Version.Digest, c.Module); err != nil {
		instance.Close()
		return nil, &api.Error{Code: api.Unavailable, Description: "storing the module: " + err.Error()}
	}
	return instance, nil
}

// install makes the pipeline match an entry, and logs the change.
func (m *Manager) install(next, old *entry) {
	key, change := next.Key(), next.latest()
	if m.isFresh(next) && old != nil && old.instance != nil && old.Current().Number == change.Version.Replaces {
		next.instance.BeginProbation(old.instance)
	}
	if next.instance != nil {
		next.instance.Install()
	} else {
		m.Runtime.Remove(key)
	}
	if old != nil && old.instance != nil {
		old.instance.Close()
	}
	log := m.Log.With("transform", key)
	if v := change.Version; v != nil {
		log = log.With("version", v.Number, "digest", v.Digest)
	}
	switch {
	case old == nil && change.Version == nil:
	case old == nil && next.Versions > 1:
		log.Info("Loaded a deployed transform")
	case change.Action == api.AutoRollback:
		log.Warn("Automatic rollback: a failing version was rolled back", "reason", change.Reason)
	default:
		log.Info(changeLines[change.Action], "user", change.User, "account", change.Account)
	}
	if next.IsTombstone() { // also on a server that has missed stepErased
		m.Erased(next.Owner)
	}
}

var changeLines = map[api.Action]string{
	api.Deploy: "Running a deployed transform", api.Rollback: "Rolled back a deployed transform",
	api.Remove: "Removed a deployed transform",
}

// installPlaceholder makes the messages of a version that cannot be opened fail, instead of passing unchanged.
func (m *Manager) installPlaceholder(ctx context.Context, c *committed, old *entry, cause error) {
	candidate := &Candidate{Owner: c.Owner, Name: c.Name, Version: c.Current()}
	placeholder, err := m.Runtime.OpenUnavailable(ctx, candidate, cause)
	if err == nil {
		placeholder.Install()
		placeholder.Close()
	}
	if old != nil && old.instance != nil {
		old.instance.Close()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.entries[c.Key()] = &entry{committed: c, problem: errors.Join(cause, err)}
}

// forget deletes an entry. The caller holds the applying lock.
func (m *Manager) forget(ctx context.Context, e *entry) error {
	if err := m.store.deleteRecord(ctx, e.Key()); err != nil {
		return fmt.Errorf("deleting the record of %s: %w", e.Key(), err)
	}
	m.Runtime.Remove(e.Key())
	if e.instance != nil {
		e.instance.Close()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, e.Key())
	m.collectSoonLocked(0)
	return nil
}

// clusterRecords returns the records of this server's replica of the meta group that apply to it.
func (m *Manager) clusterRecords() (map[string]*committed, error) { return recordsOf(m.Cluster.Meta) }

func recordsOf(group *meta.Cluster) (map[string]*committed, error) {
	records := make(map[string]*committed)
	if observes(group) {
		return records, nil
	}
	id := group.ID()
	for key, d := range group.Deployments() {
		c, err := decodeCommitted(d.Value)
		if err != nil {
			return nil, err
		}
		c.Cluster = id
		c.Revision = d.Revision
		records[key] = c
	}
	return records, nil
}

func (m *Manager) isObserver() bool { return observes(m.Cluster.Meta) }

func observes(group *meta.Cluster) bool {
	return slices.ContainsFunc(group.Servers(), func(s meta.Server) bool {
		return s.Name == group.Name() && s.Observer
	})
}

// follow applies the records of the meta group. The replica may be behind the entries, so it goes back to an older
// record only if upToDate is set, and otherwise reports the doubt. The caller holds the applying lock.
func (m *Manager) follow(ctx context.Context, upToDate bool) (doubt bool, err error) {
	records, err := m.clusterRecords()
	if err != nil {
		return false, err
	}
	var errs []error
	for key, c := range records {
		switch e := m.entry(key); {
		case e != nil && e.Cluster == c.Cluster && e.ID == c.ID && e.problem == nil:
		case m.isFromNewerBackup(e, &c.Record): // it stays until it is adopted
		case e != nil && e.Cluster == c.Cluster && e.Revision > c.Revision && !upToDate:
			doubt = true
		default:
			if err := m.apply(ctx, c, false); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", key, err))
			}
		}
	}
	id := m.Cluster.Meta.ID()
	for _, e := range m.snapshot() {
		switch {
		case records[e.Key()] != nil || e.Cluster != id || id == meta.ID{}:
		case upToDate:
			errs = append(errs, m.forget(ctx, e))
		default:
			doubt = true
		}
	}
	return doubt, errors.Join(errs...)
}

// reconcile makes the entries match the meta group. With barrier, or in doubt, it first waits for the latest changes.
func (m *Manager) reconcile(ctx context.Context, barrier bool) error {
	return m.whileApplying(ctx, func() error {
		if !barrier {
			doubt, err := m.follow(ctx, false)
			if !doubt {
				return err
			}
		}
		if err := m.barrier(ctx); err != nil {
			return err
		}
		_, err := m.follow(ctx, true)
		return err
	})
}

// barrier returns when this server's replica has every change that was committed before the call.
func (m *Manager) barrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	return m.Cluster.Meta.Barrier(ctx)
}

// retryPlaceholders tries again to open and store the entries that have a problem.
func (m *Manager) retryPlaceholders(ctx context.Context) error {
	return m.whileApplying(ctx, func() error {
		var errs []error
		for _, e := range m.snapshot() {
			if e.problem == nil {
				continue
			}
			if err := m.apply(ctx, e.committed, false); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", e.Key(), err))
			}
		}
		return errors.Join(errs...)
	})
}
