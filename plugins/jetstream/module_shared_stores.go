package jetstream

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/jetstream/internal/cutoff"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// A server is in one of these states for each shared store. They decide only who reaches the database. The plain
// publishes that wait meanwhile follow the store to its next owner (outage.go).
//
//	state     entered                                      left for
//	standby   at the start, and when the store is closed   opening, when the meta group grants the store
//	opening   see acquire                                  serving; resting, if that fails
//	serving   the streams are loaded, or the store         doubting, after cutoff.SuspectAfter of silence; resting,
//	          answers again                                after maxRejected; standby, when the grant ends, or another
//	                                                       server has fenced the store
//	doubting  the database does not answer, or refuses     serving, at its first answer; resting, when package cutoff
//	          connections; the other servers probe it      finds that they reach it, or for a reload that edits it
//	resting   this server cannot use the store, and has    standby, after unusableFor or retryOpenAfter
//	          closed it; the meta group grants it to
//	          another
//
// So an outage for all servers causes no handover, however long it lasts. The store layer reopens the store meanwhile,
// and the driver replaces its dead connections. The timers are those of package cutoff, and these:
const (
	// sharedStoreInterval is how often a server checks the shared stores, besides whenever the meta group changes.
	sharedStoreInterval = 500 * time.Millisecond
	// leaderlessLimit ends a grant while there is no meta leader. Another server may own the store by then.
	leaderlessLimit = 5 * time.Second
	// maxRejected is how long a database may answer the owner, and yet not let it write. No probe shows whether another
	// server could write, so that has to try.
	maxRejected = 5 * time.Second
	// unusableFor is how long a server leaves a store to the others after failing to use it.
	unusableFor = 5 * time.Second
	// retryOpenAfter takes its place if the store could not be opened, and no other server offers to try. A former
	// owner that is stopping waits only briefly for its publishes to be fetched.
	retryOpenAfter = time.Second
	// acquireTimeout bounds the opening of a store, and each request to the meta leader.
	acquireTimeout = 20 * time.Second
	// abandonTimeout bounds the closing of a store that does not answer.
	abandonTimeout = 100 * time.Millisecond
)

// sharedStores opens each shared store while the meta group names this server as its owner.
type sharedStores struct {
	*moduleService
	stop   func() // ends run
	claims sharedClaims
	reach  *sharedReach

	// These belong to run.
	meta     *meta.Cluster
	owned    map[string]uint64 // the revision of the grant, by store
	unusable map[string]storeFailure
	epochs   map[string]uint64 // of the owned stores, as the meta group was told
	offered  []string          // the stores that the meta group knows this server can use
	ledAt    time.Time         // when the meta group last had a leader
}

type storeFailure struct {
	at     time.Time
	cause  error
	logged time.Time
}

var errEdited = errors.New("a reload has changed its settings while it was down, so it must be opened again")

// openError is the failure to open a store that no other server is known to have.
type openError struct{ error }

func (e openError) Unwrap() error { return e.error }

func sharedStoresComponent(service *moduleService) module.Component {
	s := &sharedStores{moduleService: service}
	return module.Component{
		Name: "shared stores", Enabled: configured.Replicated, NeedsStreams: true, NeedsTransforms: true,
		Start: s.start, Stop: s.close, Findings: s.claims.findings,
		Prepare: func(context.Context, *config.Options, *config.Options) (config.Change, error) {
			return module.OnCommit(func() {
				s.claims.refusals.Clear()
				s.trials.restart()
			}), nil
		},
	}
}

func (s *sharedStores) start(_ context.Context, o *config.Options) error {
	r := s.Replication()
	if r == nil || s.running.Load() == nil {
		return nil // they failed to start during a reload
	}
	s.meta, s.owned, s.unusable = r.Meta, make(map[string]uint64), make(map[string]storeFailure)
	s.offered = nil
	s.epochs = make(map[string]uint64)
	s.claims.start(s.meta, configured.StateDirectory(o))
	ctx, cancel := context.WithCancel(s.Context)
	s.reach = startSharedReach(ctx, s.moduleService, r, &s.claims)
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
	finishProbes := s.Stores().CloseSilent(context.WithoutCancel(ctx), s.withoutPlainPublishes(s.Stores().Shared()...))
	s.stop()
	s.stop = nil
	if s.Context.Err() != nil { // the server stops, so the streams stand in until the next owner has them
		s.running.Load().cluster.leaving.Store(true)
	}
	for name := range s.owned {
		s.detach(ctx, name)
	}
	finishProbes()
	for name := range s.owned {
		s.closeStore(ctx, name)
	}
	s.meta.UpdateSelf(func(info *meta.ServerInfo) { info.SharedStores = nil })
}

// withoutPlainPublishes returns a function that reports whether a store is among names, and has no plain publish in
// flight. It keeps working while the streams are being stopped.
func (s *sharedStores) withoutPlainPublishes(names ...string) func(store string) bool {
	streams := make(map[string][]*stream)
	for _, served := range s.running.Load().servedStreams() {
		store := served.engine.Settings().Store
		streams[store] = append(streams[store], served)
	}
	return func(store string) bool {
		return slices.Contains(names, store) && !slices.ContainsFunc(streams[store], (*stream).holdsPlain)
	}
}

func (s *sharedStores) run(ctx context.Context, wake <-chan struct{}) {
	ticker := time.NewTicker(sharedStoreInterval)
	defer ticker.Stop()
	for {
		s.noteLeader()
		for _, name := range s.Stores().Shared() {
			s.claims.observe(s.meta.Owner(name))
		}
		s.trials.startDue(s.reach)
		usable := s.offer()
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

func (s *sharedStores) noteLeader() {
	if s.meta.Leader() != "" {
		s.ledAt = time.Now()
	}
}

// isResting reports whether this server leaves a store to the others, because it has failed to use it.
func (s *sharedStores) isResting(name string) bool {
	failure := s.unusable[name]
	rested := time.Since(failure.at)
	switch {
	case rested >= unusableFor:
		return false
	case rested < retryOpenAfter || !errors.As(failure.cause, new(openError)):
		return true
	}
	return s.running.Load().cluster.hasSuccessorFor(name)
}

// offer tells the meta group which stores this server can use, and returns them.
func (s *sharedStores) offer() []string {
	usable := slices.DeleteFunc(s.Stores().Shared(), func(name string) bool {
		return s.isResting(name) || s.claims.isForeign(name) || s.reach.isWaiting(name)
	})
	if !slices.Equal(usable, s.offered) {
		s.offered = usable
		s.meta.UpdateSelf(func(info *meta.ServerInfo) { info.SharedStores = slices.Clone(usable) })
	}
	return slices.Clone(usable)
}

func (s *sharedStores) reconcile(ctx context.Context, usable []string) {
	s.noteLeader() // a reload may have held the control lock for longer than leaderlessLimit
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
		} else if cause := s.reasonToGiveUp(name); cause != nil {
			s.giveUp(ctx, name, cause)
		} else {
			s.reportChanges(ctx, name)
		}
	}
	for _, name := range usable {
		_, open := s.owned[name]
		if open || granted(name).Owner == "" || !s.meta.Current() || s.isResting(name) {
			continue
		}
		switch err := s.acquire(ctx, name); {
		case err == nil:
			delete(s.unusable, name)
			s.claims.noteOpened(name)
		case ctx.Err() != nil, errors.Is(err, meta.ErrConflict), errors.Is(err, meta.ErrNoLeader):
		default:
			s.fail(name, err)
		}
	}
}

// lost reports whether an open store was fenced, for example by a former owner that had been paused.
func (s *sharedStores) lost(name string) bool {
	held := s.Stores().Store(name)
	if held == nil {
		return true
	}
	isFenced := errors.Is(held.Status().Cause, storage.ErrFenced)
	if isFenced {
		s.claims.noteTakenOver(name)
	}
	return isFenced
}

// reasonToGiveUp returns why another server should try an open store, or nil.
func (s *sharedStores) reasonToGiveUp(name string) error {
	held := s.Stores().Store(name)
	status := held.Status()
	hasFailed := status.Phase == "offline" && !errors.Is(status.Cause, storage.ErrFull)
	isRejected := hasFailed && held.RejectedFor() > maxRejected
	switch {
	case held.AwaitsEdit():
		return errEdited
	case !isRejected && !s.reach.isCutOff(held):
		return nil
	case hasFailed:
		return status.Cause
	}
	return errCutOff
}

// giveUp leaves an open store to the other servers. Its streams resign as soon as one of those gets it, so their
// publishes must be queued before that.
func (s *sharedStores) giveUp(ctx context.Context, name string, cause error) {
	defer s.running.Load().cluster.queuePublishesFor(ctx, name)()
	s.fail(name, cause)
	s.release(ctx, name)
}

func (s *sharedStores) fail(name string, err error) {
	last := s.unusable[name]
	failure := storeFailure{at: time.Now(), cause: err, logged: last.logged}
	isNews := last.cause == nil || last.cause.Error() != err.Error() && time.Since(last.logged) >= unusableFor
	if isNews {
		s.Logger.Errorf("Cannot use the shared store %q, and leaving it to other servers: %v", name, err)
		failure.logged = failure.at
	}
	s.outages.note(s.meta, name, err)
	s.unusable[name] = failure
	s.offer() // the next owner need not wait until the store is closed here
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
	dataID, err := s.Stores().Acquire(claim.With(opening, s.claims.claimFor(s.meta, grant)), name)
	if errors.Is(err, claim.ErrOwned) {
		s.claims.noteOwner(grant, err)
		return err
	}
	if err != nil {
		return openError{err}
	}
	s.owned[name] = grant.Revision
	s.epochs[name] = s.Stores().Store(name).Status().Epoch
	opened := meta.Ownership{
		Store: name, Owner: grant.Owner, Revision: grant.Revision, DataID: dataID, Epoch: s.epochs[name],
		Offering: true,
	}
	s.running.Load().cluster.loading.Store(name, grant.Revision)
	err = s.meta.ConfirmStore(opening, opened)
	if err == nil {
		err = s.loadDeployments(ctx, name)
	}
	if err == nil {
		err = s.running.Load().AttachStore(ctx, name)
	}
	if err != nil {
		s.release(ctx, name)
	}
	return err
}

// reportChanges tells the meta group of an epoch that has begun since the store was opened, as after a failover, and
// that the store's streams have been offered for adoption.
func (s *sharedStores) reportChanges(ctx context.Context, name string) {
	grant := s.meta.Owner(name)
	grant.Epoch = s.Stores().Store(name).Status().Epoch
	hasNewEpoch := grant.Epoch != s.epochs[name]
	endsOffering := grant.Offering && !s.running.Load().cluster.feed.IsOffering(name)
	if !hasNewEpoch && !endsOffering || !s.meta.Current() {
		return
	}
	if endsOffering {
		grant.Offering = false
	}
	ctx, cancel := context.WithTimeout(ctx, leaderlessLimit)
	defer cancel()
	if err := s.meta.ConfirmStore(ctx, grant); err == nil { // otherwise the next round tries again
		s.epochs[name] = grant.Epoch
	}
}

// loadDeployments runs the transforms that guard the streams of a store.
func (s *sharedStores) loadDeployments(ctx context.Context, name string) error {
	err := s.LoadDeploymentsOf(ctx, name)
	if err != nil && !errors.Is(err, meta.ErrNoLeader) {
		s.claims.noteObstacle(name, err)
	}
	return err
}

func (s *sharedStores) release(ctx context.Context, name string) {
	finishProbes := s.Stores().CloseSilent(context.WithoutCancel(ctx), s.withoutPlainPublishes(name))
	s.detach(ctx, name)
	finishProbes()
	s.closeStore(ctx, name)
}

// detach stops the streams of an owned store.
func (s *sharedStores) detach(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wiring.StopTimeout)
	defer cancel()
	s.reach.forget(name)
	_, hasFailed := s.unusable[name]
	if held := s.Stores().Store(name); held != nil && hasFailed && held.Silence() > cutoff.SuspectAfter {
		// Its streams cannot stop while they wait for their writes, so those must fail first.
		brief, cancel := context.WithTimeout(ctx, abandonTimeout)
		s.Stores().Release(brief, name)
		cancel()
	}
	s.running.Load().DetachStore(ctx, name)
}

func (s *sharedStores) closeStore(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wiring.StopTimeout)
	defer cancel()
	delete(s.owned, name)
	s.Stores().Release(ctx, name)
}
