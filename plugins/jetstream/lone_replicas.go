package jetstream

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// loneReason is why a single server does not serve a replica.
var loneReason = "it is a replica, and this server is in no cluster. To serve it alone: " +
	diagnosis.CommandLine(diagnosis.AcceptCommand(doctor.Replicas)...)

// loneReplicas are the replicas in the stores of a server without a cluster.
type loneReplicas struct{ js *JetStream }

// loneReplicaService implements streamhost.LoneReplicas.
type loneReplicaService struct {
	loneReplicas
	module *moduleService
}

// Serve also loads the accounts of the streams, as a start does.
func (s loneReplicaService) Serve(ctx context.Context) error {
	err := s.loneReplicas.Serve(ctx)
	s.module.loadOwners(ctx, s.js)
	return err
}

// list returns the replicas of a single server, except for deleted ones and those whose name another stream has.
func (l loneReplicas) list() []engine.StoredReplica {
	js := l.js
	if js.cluster != nil {
		return nil
	}
	stored := js.Engine.Replicas()
	if len(stored) == 0 {
		return nil
	}
	taken := make(map[engine.Name]bool)
	for _, s := range js.Engine.Streams() {
		taken[s.Name()] = true
	}
	return slices.DeleteFunc(stored, func(r engine.StoredReplica) bool {
		deleted := js.deletions != nil && js.deletions.Has(r.ID)
		return r.Name.Kind != frontendKind || taken[r.Name] || deleted
	})
}

func (l loneReplicas) Names() (names []engine.Name) {
	for _, r := range l.list() {
		names = append(names, r.Name)
	}
	return names
}

func (l loneReplicas) Serve(ctx context.Context) (failures error) {
	l.js.enableMu.Lock()
	defer l.js.enableMu.Unlock()
	newest := make(map[engine.Name]replica.Stored)
	for _, r := range l.list() {
		stored, err := replica.Inspect(ctx, l.js.Engine, r)
		if err != nil {
			failures = errors.Join(failures, aboutStream(r.Name, err))
		} else if !stored.Created.Before(newest[r.Name].Created) {
			newest[r.Name] = stored
		}
	}
	for name, stored := range newest {
		if err := l.serveLocked(ctx, stored); err != nil {
			failures = errors.Join(failures, aboutStream(name, err))
		}
	}
	return failures
}

func aboutStream(name engine.Name, err error) error {
	return fmt.Errorf("stream %q: %w", diagnosis.StreamName(name.Account, name.Stream), err)
}

// serveLocked serves one replica. The caller holds js.enableMu.
func (l loneReplicas) serveLocked(ctx context.Context, stored replica.Stored) error {
	js, name := l.js, stored.Name
	config, err := decodeStreamConfig(stored.Config)
	if err != nil {
		return err
	}
	a := js.account(name.Account)
	if a != nil {
		a.changeMu.Lock()
		defer a.changeMu.Unlock()
		if a.overlaps(config) {
			return api.ErrStreamSubjectOverlap
		}
	}
	config.Replicas = 1
	alone := replica.Alone{
		Engine: js.Engine, Logger: js.Log, Frontend: controller.Offline{}, Config: wire.MustMarshal(config),
	}
	local, err := alone.Localize(ctx, stored)
	if err != nil {
		return err
	}
	js.Log.Warn("A replica has become a stream with one replica", "account", name.Account, "stream", name.Stream)
	if a == nil {
		js.mu.Lock()
		defer js.mu.Unlock()
		js.unserved[name.Account] = append(js.unserved[name.Account], local)
		return nil
	}
	a.mu.Lock()
	delete(a.offline, name.Stream)
	a.mu.Unlock()
	return a.recoverStream(local)
}

// followOrder serves the replicas if `trellis doctor` has left that order in a store directory.
func (l loneReplicas) followOrder(ctx context.Context, dir string) {
	if dir == "" {
		return
	}
	order := filepath.Join(dir, storedir.ServeReplicas)
	if _, err := os.Stat(order); errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err := errors.Join(l.Serve(ctx), os.Remove(order)); err != nil {
		l.js.Log.Error("Failed to serve the stored replicas", "error", err)
	}
}

// logRemaining names the replicas that a single server does not serve.
func (l loneReplicas) logRemaining() {
	for _, r := range l.js.Engine.Replicas() {
		if l.js.cluster == nil && r.Name.Kind == frontendKind {
			l.js.Log.Warn("A replicated stream is stored here, and is not served outside its cluster; "+
				"run `trellis doctor`", "account", r.Name.Account, "stream", r.Name.Stream)
		}
	}
}
