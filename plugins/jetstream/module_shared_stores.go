package jetstream

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/core/configured"
	"github.com/trellismq/trellis/internal/plugin/wiring"
	"github.com/trellismq/trellis/internal/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// sharedStoreInterval is how often a server checks the shared stores, besides whenever the meta group changes.
	sharedStoreInterval = 500 * time.Millisecond
	// leaderlessLimit is how long an owner keeps a store without a meta leader. Another server may own it by then.
	leaderlessLimit = 5 * time.Second
	// unusableFor is how long a server leaves a store to the others after failing to use it.
	unusableFor = 5 * time.Second
	// acquireTimeout bounds the opening of a store, and each request to the meta leader.
	acquireTimeout = 15 * time.Second
)

// sharedStores opens each shared store while the meta group names this server as its owner.
type sharedStores struct {
	*moduleService
	stop func() // ends run

	// These belong to run.
	meta     *meta.Cluster
	owned    map[string]uint64 // the revision of the grant, by store
	unusable map[string]storeFailure
	ledAt    time.Time // when the meta group last had a leader
}

type storeFailure struct {
	at     time.Time
	reason string
}

func sharedStoresComponent(service *moduleService) module.Component {
	s := &sharedStores{moduleService: service}
	return module.Component{
		Name: "shared stores", Enabled: configured.Replicated, NeedsStreams: true, NeedsTransforms: true,
		Start: s.start, Stop: s.close,
	}
}

func (s *sharedStores) start(context.Context, *config.Options) error {
	r := s.Replication()
	if r == nil || s.running.Load() == nil {
		return nil // they failed to start during a reload
	}
	s.meta, s.owned, s.unusable = r.Meta, make(map[string]uint64), make(map[string]storeFailure)
	ctx, cancel := context.WithCancel(s.Context)
	wake, done := make(chan struct{}, 1), make(chan struct{})
	unobserve := r.Meta.Observe(func() {
		select {
		case wake <- struct{}{}:
		default:
		}
	})
	go func() {
		defer close(done)
		s.run(ctx, wake)
	}()
	s.stop = func() {
		unobserve()
		cancel()
		<-done
	}
	return nil
}

// close gives the stores up at once, so that the next owner need not wait for this server to be missed.
func (s *sharedStores) close(ctx context.Context) {
	if s.stop == nil {
		return
	}
	s.stop()
	s.stop = nil
	for name := range s.owned {
		s.release(ctx, name)
	}
	s.meta.UpdateSelf(func(info *meta.ServerInfo) { info.SharedStores = nil })
}

func (s *sharedStores) run(ctx context.Context, wake <-chan struct{}) {
	ticker := time.NewTicker(sharedStoreInterval)
	defer ticker.Stop()
	var offered []string
	for {
		if s.meta.Leader() != "" {
			s.ledAt = time.Now()
		}
		usable := slices.DeleteFunc(s.Stores().Shared(), func(name string) bool {
			return time.Since(s.unusable[name].at) < unusableFor
		})
		if !slices.Equal(usable, offered) {
			offered = usable
			s.meta.UpdateSelf(func(info *meta.ServerInfo) { info.SharedStores = usable })
		}
		if len(usable)+len(s.owned) > 0 {
			// The control lock keeps reloads from changing the stores meanwhile. It fails only when the server stops.
			_ = s.Exclusively(ctx, func() error { s.reconcile(ctx, usable); return nil })
		}
		select {
		case <-wake:
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *sharedStores) reconcile(ctx context.Context, usable []string) {
	granted := func(name string) meta.Ownership {
		grant := s.meta.Owner(name)
		if grant.Owner != s.meta.Name() || time.Since(s.ledAt) > leaderlessLimit || !slices.Contains(usable, name) {
			return meta.Ownership{}
		}
		return grant
	}
	for name, revision := range s.owned {
		if granted(name).Revision != revision || s.lost(name) {
			s.release(ctx, name)
		}
	}
	for _, name := range usable {
		_, open := s.owned[name]
		if open || granted(name).Owner == "" || !s.meta.Current() || time.Since(s.unusable[name].at) < unusableFor {
			continue
		}
		switch err := s.acquire(ctx, name); {
		case err == nil:
			delete(s.unusable, name)
		case ctx.Err() != nil, errors.Is(err, meta.ErrConflict), errors.Is(err, meta.ErrNoLeader):
		default:
			s.fail(name, err)
		}
	}
}

// lost reports whether an open store was fenced, for example by a former owner that had been paused, or has been out of
// reach for so long that another server should try.
func (s *sharedStores) lost(name string) bool {
	held := s.Stores().Store(name)
	if held == nil {
		return true
	}
	status := held.Status()
	if errors.Is(status.Cause, storage.ErrFenced) {
		return true
	}
	unreachable := status.Phase == "offline" && !errors.Is(status.Cause, storage.ErrFull) &&
		s.Clock.Now().Sub(status.Since) > unusableFor
	if unreachable {
		s.fail(name, status.Cause)
	}
	return unreachable
}

func (s *sharedStores) fail(name string, err error) {
	if s.unusable[name].reason != err.Error() {
		s.Logger.Errorf("Cannot use the shared store %q, and leaving it to other servers: %v", name, err)
	}
	s.unusable[name] = storeFailure{time.Now(), err.Error()}
}

func (s *sharedStores) acquire(ctx context.Context, name string) error {
	opening, cancel := context.WithTimeout(ctx, acquireTimeout)
	defer cancel()
	// Opening fences the store's owner, so make sure that the grant is not an old one.
	if err := s.meta.Barrier(opening); err != nil {
		return meta.ErrNoLeader
	}
	grant := s.meta.Owner(name)
	if grant.Owner != s.meta.Name() {
		return meta.ErrConflict
	}
	var err error
	grant.DataID, err = s.Stores().Acquire(opening, name)
	if err != nil {
		return err
	}
	if err = s.meta.ConfirmStore(opening, grant); err == nil {
		err = s.running.Load().AttachStore(ctx, name)
	}
	if s.owned[name] = grant.Revision; err != nil {
		s.release(ctx, name)
	}
	return err
}

func (s *sharedStores) release(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wiring.StopTimeout)
	defer cancel()
	delete(s.owned, name)
	s.running.Load().DetachStore(ctx, name)
	s.Stores().Release(ctx, name)
}
