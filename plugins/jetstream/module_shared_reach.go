package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/plugins/jetstream/internal/cutoff"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// probeStoreMethod asks a server whether it reaches a shared store. The response is a cutoff.Result in JSON.
const probeStoreMethod = "store.probe"

// slowProbe is the time after which a server whose probe waits no longer offers to own the store.
const slowProbe = time.Second

type storeProbe struct {
	Store    string `json:"store"`
	IsForced bool   `json:"forced,omitempty"`
}

var errCutOff = fmt.Errorf("%w this server", storefault.ErrUnreachable)

// sharedReach runs the probes of package cutoff, for this server's stores and for those of other owners.
type sharedReach struct {
	service *moduleService
	cluster *streamhost.Replication
	stores  *store.Stores
	claims  *sharedClaims
	ctx     context.Context // ends all probes

	silences map[string]*storeSilence // by store; it belongs to sharedStores.run
	failures sync.Map                 // a store's name to the text of its last probe's error, if that has failed
	waiting  sync.Map                 // a store's name to the time since which a probe for its owner has waited
}

// storeSilence is a time in which an owned store has given no answer.
type storeSilence struct {
	noticed  time.Time
	cancel   context.CancelFunc
	isCutOff atomic.Bool
}

func startSharedReach(
	ctx context.Context, service *moduleService, cluster *streamhost.Replication, claims *sharedClaims,
) *sharedReach {
	r := &sharedReach{
		service: service, cluster: cluster, stores: service.Stores(), claims: claims, ctx: ctx,
		silences: make(map[string]*storeSilence),
	}
	// Until 0.14. The handler must stay after ctx has ended: 0.12 takes a server without one to reach the store.
	cluster.Transport.Handle(probeStoreMethod, r.answer)
	return r
}

// isCutOff reports whether an owned store is silent for this server alone. It must be called regularly.
func (r *sharedReach) isCutOff(held *store.Store) bool {
	name := held.Name()
	current := r.silences[name]
	switch {
	case current != nil && held.Silence() > time.Since(current.noticed):
		return current.isCutOff.Load()
	case current != nil:
		r.service.Logger.Noticef("The shared store %q answers again", name)
		r.forget(name)
	case held.Silence() > cutoff.SuspectAfter:
		r.service.Logger.Warnf("The shared store %q does not answer; its work waits unless another server reaches it",
			name)
		r.silences[name] = r.startProbes(held)
	}
	return false
}

func (r *sharedReach) forget(name string) {
	if current := r.silences[name]; current != nil {
		current.cancel()
		delete(r.silences, name)
	}
}

func (r *sharedReach) startProbes(held *store.Store) *storeSilence {
	ctx, cancel := context.WithCancel(r.ctx)
	silence := &storeSilence{noticed: time.Now(), cancel: cancel}
	reconnect := func(ctx context.Context) error { return r.probe(ctx, storeProbe{Store: held.Name()}) }
	probes := cutoff.Probes{
		Others: func(ctx context.Context, isForced bool) cutoff.Result {
			return r.askOthers(ctx, storeProbe{held.Name(), isForced})
		},
		Own:       []func(context.Context) error{held.ProbeWrite, reconnect},
		HasFailed: func() bool { return held.Status().Phase == "offline" },
	}
	go func() { silence.isCutOff.Store(probes.Await(ctx)) }()
	return silence
}

// askOthers asks the servers that the meta leader could give the store to.
func (r *sharedReach) askOthers(ctx context.Context, p storeProbe) cutoff.Result {
	others := slices.DeleteFunc(r.cluster.Meta.Servers(), func(s meta.Server) bool {
		return s.Name == r.cluster.Meta.Name() || !s.Online || s.LameDuck || !slices.Contains(s.SharedStores, p.Store)
	})
	if len(others) == 0 {
		return cutoff.Unreached
	}
	results := make(chan cutoff.Result, len(others))
	for _, other := range others {
		go func() { results <- r.ask(ctx, other.Name, p) }()
	}
	best := cutoff.Untested
	for range others {
		best = max(best, <-results)
		if best == cutoff.Reached {
			break
		}
	}
	return best
}

func (r *sharedReach) ask(ctx context.Context, server string, p storeProbe) (result cutoff.Result) {
	request, _ := json.Marshal(p) // it holds nothing that fails to encode
	response, err := r.cluster.Transport.Call(ctx, server, probeStoreMethod, request)
	if err == nil {
		err = json.Unmarshal(response, &result)
	}
	if err != nil {
		return cutoff.Unreached
	}
	return result
}

// answer handles probeStoreMethod.
func (r *sharedReach) answer(ctx context.Context, _ string, request []byte) ([]byte, error) {
	var p storeProbe
	if err := errors.Join(r.ctx.Err(), json.Unmarshal(request, &p)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	results := make(chan cutoff.Result, 1)
	go func() { results <- r.probeForOwner(ctx, p) }() // a driver that ignores ctx must not hold up a shutdown
	select {
	case result := <-results:
		return json.Marshal(result)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// isWaiting reports whether another server's store is silent for this one too. A handover must then go to a third one.
func (r *sharedReach) isWaiting(name string) bool {
	since, found := r.waiting.Load(name)
	group := r.cluster.Meta
	return found && time.Since(since.(time.Time)) > slowProbe && group.Owner(name).Owner != group.Name()
}

func (r *sharedReach) probeForOwner(ctx context.Context, p storeProbe) cutoff.Result {
	r.waiting.LoadOrStore(p.Store, time.Now())
	err := r.probe(ctx, p)
	r.waiting.Delete(p.Store)
	switch {
	case err == nil:
		r.failures.Delete(p.Store)
		return cutoff.Reached
	case errors.Is(err, storefault.ErrMayTakeOver):
		return cutoff.Untested
	}
	logged, _ := r.failures.Swap(p.Store, err.Error())
	if logged != err.Error() && ctx.Err() == nil {
		r.service.Logger.Warnf("Cannot reach the shared store %q, which does not answer its owner either: %v",
			p.Store, err)
	}
	return cutoff.Unreached
}

// probe returns nil if this server reaches the data that the cluster keeps in a store.
func (r *sharedReach) probe(ctx context.Context, p storeProbe) error {
	grant := r.cluster.Meta.Owner(p.Store)
	dataID, err := r.stores.Probe(claim.With(ctx, r.claims.claimFor(r.cluster.Meta, grant)), p.Store, p.IsForced)
	if err == nil && dataID != grant.DataID {
		return meta.ErrOtherData
	}
	return err
}
