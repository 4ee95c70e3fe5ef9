package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// A single server may keep its deployments on its own disk, and streams in a database that outlasts that disk. So each
// such database has a copy of the records. It has no modules, which the catalogue can list in only one store. A record
// that returns without its module gets a placeholder, so that its messages fail until it is deployed again.

// copyPrefix begins the keys of these copies. The store's name follows, so that two stores can be merged.
const copyPrefix = "deployment-copy/"

func isDatabase(s Store) bool {
	return s.Description().Capabilities&storage.Local == 0 && s.Successor() == ""
}

// readCopies returns the records of which the databases among some stores have later copies than those in known.
func readCopies(ctx context.Context, stores []Store, known []*committed) (later []*committed, err error) {
	latest := make(map[string]*committed)
	for _, c := range known {
		latest[c.Key()] = c
	}
	for _, database := range slices.DeleteFunc(slices.Clone(stores), func(s Store) bool { return !isDatabase(s) }) {
		err := withSession(ctx, database, func(s *session) error {
			return s.eachRecord(ctx, copyPrefix, func(_ []byte, c *committed) {
				if other := latest[c.Key()]; other == nil || c.newerThan(other) {
					latest[c.Key()] = c
					later = append(later, c)
				}
			})
		})
		if err != nil {
			return nil, fmt.Errorf("store %q: %w", database.Name(), err)
		}
	}
	return slices.DeleteFunc(later, func(c *committed) bool { return latest[c.Key()] != c }), nil
}

// restoreCopies runs the records that only a database has. The caller holds the applying lock, or is Open.
func (m *Manager) restoreCopies(ctx context.Context, copies []*committed) {
	for _, c := range copies {
		if err := m.apply(ctx, c, false); err != nil {
			m.Log.Error("A database remembers a deployed transform that cannot be loaded; deploy it again",
				"transform", c.Key(), "error", err)
			m.installPlaceholder(ctx, c, m.entry(c.Key()), err)
		}
	}
}

// UpdateDatabases copies the records of a single server to its databases, of which a reload may have added one.
func (m *Manager) UpdateDatabases(ctx context.Context) {
	if m.Cluster != nil || len(m.Records()) == 0 {
		return
	}
	_ = m.whileApplying(ctx, func() error { // maintain logs what persists
		m.copyChange(ctx, nil)
		return nil
	})
}

// copyToDatabases makes each database hold the records, except the one that holds the deployments themselves.
func (m *Manager) copyToDatabases(ctx context.Context, records map[string]*committed) (failures error) {
	m.store.mu.Lock()
	home := m.store.home
	m.store.mu.Unlock()
	for _, database := range m.Stores() {
		if !isDatabase(database) || database.Name() == home {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, copyTimeout)
		err := withSession(limited, database, func(s *session) error { return s.putCopies(limited, records) })
		cancel()
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("copying them to store %q: %w", database.Name(), err))
		}
	}
	return failures
}

func (s *session) putCopies(ctx context.Context, records map[string]*committed) error {
	stored := make(map[string]string) // the ID, by the document's key
	err := s.eachRecord(ctx, copyPrefix, func(key []byte, c *committed) { stored[string(key)] = c.ID })
	if err != nil {
		return err
	}
	for _, c := range records {
		key := copyPrefix + s.name + "/" + c.Key()
		if stored[key] != c.ID {
			document := storage.Document{Key: []byte(key), Value: encode(c), Revision: 1}
			if err := s.write(ctx, storage.Op{Kind: storage.Put, Document: document}); err != nil {
				return err
			}
		}
		delete(stored, key)
	}
	for key := range stored {
		document := storage.Document{Key: []byte(key)}
		if err := s.write(ctx, storage.Op{Kind: storage.Delete, Document: document}); err != nil {
			return err
		}
	}
	return nil
}
