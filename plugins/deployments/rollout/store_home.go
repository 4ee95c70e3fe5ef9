package rollout

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// driverMarker is stored like a module for the deployments that have none. So every store with deployments has a log in
// the catalogue, which shows when that store is missing.
var (
	driverMarker       = []byte("deployed drivers")
	driverMarkerDigest = api.Digest(driverMarker)
)

// needsMarker reports whether the record's version runs without a module.
func (r *Record) needsMarker() bool { return r.Current() != nil && r.Current().Digest == "" }

// IsModuleLog reports whether a log holds a deployed module.
func IsModuleLog(id storage.LogID) bool {
	return string(id[:len(moduleMagic)]) == moduleMagic && id[len(id)-1] == moduleTag
}

// IsRecordKey reports whether a document holds the record of a deployment.
func IsRecordKey(key []byte) bool { return bytes.HasPrefix(key, []byte(recordPrefix)) }

// ListedStores returns the sorted names of the stores in which a catalogue lists deployments.
func ListedStores(c *store.Catalogue) (names []string) {
	c.Each(func(id storage.LogID, name, _ string) {
		if IsModuleLog(id) {
			names = append(names, name)
		}
	})
	slices.Sort(names)
	return slices.Compact(names)
}

// Home returns the name of the store that holds the deployments, or "" if there are none.
func (m *Manager) Home() string {
	if len(m.Records()) == 0 {
		return ""
	}
	m.store.mu.Lock()
	defer m.store.mu.Unlock()
	return m.store.home
}

// Relocate moves the deployments to the preferred store. After a failure, which it logs, they stay where they are.
func (m *Manager) Relocate(ctx context.Context) {
	from, err := m.store.relocate(ctx)
	if err != nil {
		m.Log.Error("The deployed transforms were not moved to the default store; a reload tries again", "error", err)
	} else if len(from) > 0 {
		m.Log.Info("Moved the deployed transforms to the default store", "from", from)
	}
}

// MoveOut moves the deployments from one store to another, if the first has any or would get the next one.
func (m *Manager) MoveOut(ctx context.Context, from, to string) error {
	return m.store.moveOut(ctx, from, to)
}

func (l *localStore) moveOut(ctx context.Context, from, to string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	candidates := l.candidates()
	find := func(name string) int {
		return slices.IndexFunc(candidates, func(s Store) bool { return s.Name() == name })
	}
	if find(from) < 0 {
		return nil
	}
	source := candidates[find(from)]
	records, holders, err := readStores(ctx, candidates)
	if err != nil {
		return err
	}
	if l.home != from && len(holders) > 0 { // what the store has is left from an interrupted move
		to = l.home
	}
	if find(to) < 0 {
		return fmt.Errorf("store %q cannot hold deployments", to)
	}
	if err := copyDeployments(ctx, []Store{source}, candidates[find(to)], records); err != nil {
		return fmt.Errorf("copying to store %q: %w", to, err)
	}
	l.home = to
	return withSession(ctx, source, func(s *session) error { return s.deleteAll(ctx) })
}

// records returns the latest stored records, and makes the first store that has any the home.
func (l *localStore) records(ctx context.Context) ([]*committed, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	latest, holders, err := readStores(ctx, l.candidates())
	if len(holders) > 0 {
		l.home = holders[0].Name()
	}
	return latest, err
}

// readStores returns the latest record of each key, in order, and the stores that have records. An interrupted move
// leaves them in several.
func readStores(ctx context.Context, stores []Store) (latest []*committed, holders []Store, err error) {
	byKey := make(map[string]*committed)
	for _, candidate := range stores {
		var found []*committed
		err := withSession(ctx, candidate, func(s *session) (err error) {
			found, err = s.records(ctx)
			return err
		})
		if err != nil {
			return nil, nil, fmt.Errorf("store %q: %w", candidate.Name(), err)
		}
		if len(found) > 0 {
			holders = append(holders, candidate)
		}
		for _, c := range found {
			if known := byKey[c.Key()]; known == nil || c.newerThan(known) {
				byKey[c.Key()] = c
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		latest = append(latest, byKey[key])
	}
	return latest, holders, nil
}

func (c *committed) newerThan(other *committed) bool {
	if c.Cluster == other.Cluster && c.Revision != other.Revision {
		return c.Revision > other.Revision
	}
	return c.latest().Time.After(other.latest().Time)
}

// relocate gathers all records and modules in one store, and returns the names of those that it has emptied. It deletes
// nothing before the copy is durable, so it can be repeated after a crash at any point.
//
// Like streams, deployments stay in the implicit store until that is migrated: no configuration can remove it.
func (l *localStore) relocate(ctx context.Context) (emptied []string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	candidates := l.candidates()
	records, holders, err := readStores(ctx, candidates)
	if err != nil || len(holders) == 0 {
		return nil, err
	}
	target := holders[0]
	if candidates[0].Preferred && target.Name() != store.Implicit {
		target = candidates[0]
	}
	sources := slices.DeleteFunc(holders, func(s Store) bool { return s.Name() == target.Name() })
	if len(sources) > 0 {
		if err := copyDeployments(ctx, sources, target, records); err != nil {
			return nil, fmt.Errorf("copying to store %q: %w", target.Name(), err)
		}
	}
	l.home = target.Name()
	for _, source := range sources {
		if err := withSession(ctx, source, func(s *session) error { return s.deleteAll(ctx) }); err != nil {
			return nil, fmt.Errorf("deleting the copy in store %q: %w", source.Name(), err)
		}
		emptied = append(emptied, source.Name())
	}
	if slices.ContainsFunc(records, (*committed).needsMarker) { // an earlier release wrote none
		err = withSession(ctx, target, func(s *session) error { return s.putMarker(ctx) })
	}
	return emptied, err
}

func copyDeployments(ctx context.Context, sources []Store, target Store, records []*committed) error {
	return withSession(ctx, target, func(to *session) error {
		to.catalogue = nil // it names the source until the copy is complete
		for _, source := range sources {
			err := withSession(ctx, source, func(from *session) error { return from.copyModules(ctx, to) })
			if err != nil {
				return err
			}
		}
		for _, c := range records {
			if err := to.putRecord(ctx, c); err != nil {
				return err
			}
		}
		logs, err := to.modules(ctx)
		if err != nil {
			return err
		}
		if _, err := to.Close(ctx); err != nil || target.Catalogue == nil { // this syncs
			return err
		}
		for _, id := range logs {
			if err := target.Catalogue.Place(id, to.name, store.ModuleLabel); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *session) copyModules(ctx context.Context, to *session) error {
	logs, err := s.modules(ctx)
	if err != nil {
		return err
	}
	for _, id := range logs {
		module, err := s.read(ctx, id, storage.Range{First: 1})
		if err != nil {
			return err
		}
		digest := api.Digest(module)
		if moduleLog(digest) != id {
			continue // an interrupted write
		}
		if err := to.putModule(ctx, digest, module); err != nil {
			return err
		}
	}
	return nil
}

// deleteAll deletes the records last, because they make a later move find the store.
func (s *session) deleteAll(ctx context.Context) error {
	records, err := s.records(ctx)
	if err != nil {
		return err
	}
	if err := s.dropModules(ctx, nil); err != nil {
		return err
	}
	for _, c := range records {
		if err := s.deleteRecord(ctx, c.Key()); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) putMarker(ctx context.Context) error {
	return s.putModule(ctx, driverMarkerDigest, driverMarker)
}
