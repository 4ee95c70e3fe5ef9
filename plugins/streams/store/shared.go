package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// dataIDKey is the document that distinguishes a shared store from another one of the same name. Backups keep it.
var dataIDKey = []byte("trellis.id")

// markShared finds the stores that clustered JetStream opens on one server at a time.
func (p *planner) markShared(o *config.Options) {
	if !isLinked(o) || o.JetStream == nil || !o.JetStream.Enabled {
		return
	}
	p.plan.clustered = true
	p.plan.streaming = o.Streaming != nil
	for i := range p.plan.Stores {
		s := &p.plan.Stores[i]
		s.shared = isContested(s.Driver.Describe())
		if s.shared && o.Streaming != nil && s.Name == p.plan.roles[Streaming] {
			s.shared = false
			if s.Name == p.plan.roles[Default] {
				p.report.Errorf(o.Pos("streaming"),
					"the shared store %q of clustered JetStream cannot also hold NATS Streaming", s.Name)
			}
		}
	}
}

// Shared returns the names of the stores that other servers of the cluster can open too. Opening such a store fences
// its previous writer, so it stays closed until [Stores.Acquire].
func (s *Stores) Shared() (names []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := range s.plan.Stores {
		if s.plan.Stores[i].shared {
			names = append(names, s.plan.Stores[i].Name)
		}
	}
	return names
}

// NameOf returns the name of the store that has a role, whether it is open or not.
func (s *Stores) NameOf(r Role) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.plan.Of(r)
}

// Acquire opens a shared store, and returns the ID of its data. It must not overlap with Prepare, Release or Close.
func (s *Stores) Acquire(ctx context.Context, name string) (dataID string, err error) {
	planned := s.plan.find(name)
	if planned == nil || !planned.shared || s.Store(name) != nil {
		return "", fmt.Errorf("store %q is not a closed, shared store", name)
	}
	// It gets no catalogue, because other servers create and drop its logs too.
	c := claim.From(ctx)
	if c.Role == claim.None {
		c = claim.Claim{Role: claim.Member, Key: name, Succeeds: name}
	}
	c.Polls = true // see watchReach
	ctx = claim.With(ctx, c)
	ctx = storage.WithSpace(ctx, storage.Space{Limit: s.limit.Load})
	store, err := planned.open(pagecache.With(ctx, s.cache), s.clock, s.log, nil)
	if err != nil {
		return "", err
	}
	err = errors.Join(store.Finished(ctx), store.loadSuccessor(ctx))
	if err == nil && store.Successor() != "" {
		err = store.oldCopyError()
	}
	if err == nil {
		dataID, err = store.dataID(ctx)
	}
	if err != nil {
		_, closeErr := store.Close(ctx)
		return "", errors.Join(err, closeErr)
	}
	store.watchReach()
	managed := &managedStore{planned: *planned, store: store, scrub: startScrubber(store, planned.Scrub)}
	s.mu.Lock()
	s.open[name] = managed
	s.mu.Unlock()
	s.logOpened(managed)
	return dataID, nil
}

// Release closes a shared store, if it is open. It must not overlap with Prepare, Acquire or Close.
func (s *Stores) Release(ctx context.Context, name string) {
	s.mu.Lock()
	managed := s.open[name]
	delete(s.open, name)
	s.mu.Unlock()
	if managed != nil {
		s.closeAndRecord(ctx, managed)
		s.forgetShared(name)
		s.log.Info("Storage closed", "store", name)
	}
}

// forgetShared takes the logs of a closed shared store out of the catalogue, where they would count as offline.
func (s *Stores) forgetShared(name string) {
	catalogue := s.Catalogue()
	if catalogue == nil {
		return
	}
	for _, id := range catalogue.In(name) {
		if err := catalogue.Forget(id); err != nil {
			s.log.Error("The catalogue of logs could not be written", "error", err)
		}
	}
}

func (s *Store) dataID(ctx context.Context) (string, error) {
	list, err := s.documents(ctx, s.inner, dataIDKey, keyAfter(dataIDKey), 1)
	if err == nil && len(list) == 0 {
		list = []storage.Document{{Key: dataIDKey, Value: []byte(rand.Text()), Revision: 1}}
		err = s.writeSynced(ctx, storage.Op{Kind: storage.Put, Document: list[0]})
	}
	if err != nil {
		return "", fmt.Errorf("store %q: its ID: %w", s.name, err)
	}
	return string(list[0].Value), nil
}

// isLinked reports whether the server has routes or gateways.
func isLinked(o *config.Options) bool {
	return o.Cluster != nil && o.Cluster.Port != 0 || o.Gateway != nil && o.Gateway.Port != 0
}
