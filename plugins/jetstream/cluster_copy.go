package jetstream

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/roster"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// localCopy is this server's copy of one assigned stream. The controller makes its data follow the assignment, and
// cluster_serve.go serves it to clients.
type localCopy struct {
	*controller.Copy
	cluster *cluster
	env     *env.Stream
	storage api.Storage

	// Used only by Maintain.
	advisedEpoch uint64 // of the last leader that was announced
	hadLeader    bool   // since the last loss of the quorum

	served        atomic.Pointer[stream] // the frontend, while this server leads
	mirrorCurrent atomic.Bool            // the stream is a mirror that has caught up with its upstream
	refused       atomic.Pointer[refusedConfig]
	pulls         pullHandover
	transfers     transferState
	drained       drainedServer
	share         copyShare
	follower      followerUsage
	uploads       replicaUploads

	serviceMu    wait.Mutex // held while the service starts, stops or is reconfigured
	directGets   *directget.Service
	upstreamGets *directget.Service // of a mirror, for the name of its upstream
	unrecorded   roster.Names       // the consumers that clients changed before the stream was found to be behind

	ledSince atomic.Pointer[time.Time] // since when a stream with a restore note has had a leader
}

func (c *cluster) newLocalCopy(data *controller.Copy) controller.Service {
	a := data.Assignment()
	l := &localCopy{Copy: data, cluster: c, env: c.js.env.ForStream(a.Account, a.Name), storage: api.FileStorage}
	if a.Memory {
		l.storage = api.MemoryStorage
	}
	l.share.totals = c.followerTotals(a.Account)
	l.countBeforeService()
	return l
}

// Settings implements controller.Service. It refuses a stream whose data lies in a store that is not configured.
func (l *localCopy) Settings(a *meta.Assignment, replicated bool) (engine.Settings, error) {
	config, err := l.cluster.configOf(a)
	if err != nil {
		return engine.Settings{}, err
	}
	if store, missing := l.missingStore(replicated); missing {
		return engine.Settings{}, storeMissingError(store)
	}
	if a.StoreMove != nil || a.NamedStore != "" { // the controller may ask for the former store
		moving := *config
		moving.Metadata = withStore(config.Metadata, a.Store)
		config = &moving
	}
	settings := l.cluster.js.initialSettings(config)
	if config.Metadata[metakey.Store] == "" { // only the assignment puts a stream into a shared store
		settings.Store = l.cluster.js.localStore(config.Storage)
	}
	return settings, nil
}

func (l *localCopy) missingStore(replicated bool) (store string, missing bool) {
	js := l.cluster.js
	if replicated {
		return js.Engine.StaleReplica(l.ID())
	}
	for _, s := range js.withoutStore(l.env.Account) {
		if s.Name.Stream == l.env.Name {
			return s.Store, true
		}
	}
	return js.Engine.OfflineEncrypted(engine.Name{Kind: frontendKind, Account: l.env.Account, Stream: l.env.Name})
}

// Sync implements controller.Service.
func (l *localCopy) Sync() {
	_ = l.syncService() // Maintain tries again, and reports the error
	l.serviceMu.Lock()
	defer l.serviceMu.Unlock()
	l.countAsFollower()
}

// Maintain implements controller.Service.
func (l *localCopy) Maintain(ctx context.Context) error {
	c := l.cluster
	account := c.account(ctx, l.env.Account)
	err := l.syncService()
	l.endCountBeforeService()
	if r := l.Replica(); r != nil {
		status := r.Group().Status()
		c.js.noteStoreError(l.env.Name, status.Err)
		l.noteStatus(&status)
		if err == nil && status.Leading && (c.leaving.Load() || account == nil || l.shouldHandOver()) {
			if account == nil {
				// This server cannot serve the stream, so the next leader must not prefer it to a drained one.
				l.reportStepDown(c.name)
			}
			l.HandOver(ctx)
		}
	}
	if err == nil && account == nil {
		return api.ErrNotEnabledForAccount
	}
	return err
}

// shouldHandOver reports whether another replica would serve the stream better.
func (l *localCopy) shouldHandOver() bool { return l.mustMigrate() || l.othersCanStore() }

// tick does the periodic work.
func (l *localCopy) tick() {
	if l.shouldHandOver() {
		l.Wake()
	}
	l.tickRecorder()
	l.reportPulls()
	l.reportMirrorCurrent()
}
