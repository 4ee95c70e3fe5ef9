package jetstream

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// This file has what a cluster adds for streams that name their store. The controller moves their copies.

// Controller returns the owner of this server's copies, or nil on a single server. Internal use: only the server's
// moves between stores need it.
func (js *JetStream) Controller() *controller.Controller {
	if js.cluster == nil {
		return nil
	}
	return js.cluster.controller
}

// reportStorage tells the other servers when a store has stopped or resumed taking messages.
func (c *cluster) reportStorage() {
	now := &meta.ServerInfo{Unwritable: c.Unwritable(), Stores: c.Stores()}
	last := c.storage.Swap(now)
	if last.Unwritable == now.Unwritable && maps.Equal(last.Stores, now.Stores) {
		return
	}
	c.Meta.UpdateSelf(func(info *meta.ServerInfo) {
		info.Unwritable = now.Unwritable
		info.Stores = now.Stores
	})
}

// unwritable reports whether the copy has file storage, and its store refuses messages.
func (l *localCopy) unwritable() bool {
	c := l.cluster
	return l.storage == api.FileStorage && !c.storage.Load().CanWrite(l.Assignment().StoreOn(c.name))
}

// controllerMoves reports whether the controller takes the copy to the store of a new configuration. l is nil on a
// single server.
func (l *localCopy) controllerMoves() bool { return l != nil }

// localStore is Store for a copy that cannot be in a shared store.
func (js *JetStream) localStore(kind api.Storage) string {
	if js.cluster == nil || js.cluster.localStore == nil {
		return js.Store(kind)
	}
	return js.cluster.localStore(kind)
}

// Durable keeps the engine from moving a replica with file storage into a volatile store.
func (l *localCopy) Durable() bool { return l.storage == api.FileStorage }

// lacksStore reports whether a placement has failed, and some servers lack the stream's store.
func lacksStore(err error) bool {
	var placement *meta.PlacementError
	return errors.As(err, &placement) && placement.Store != ""
}

// explainPlacement adds the cause to a failed placement if this server lacks the key of the stream's store. The meta
// group knows only that a server has no such store.
func (c *cluster) explainPlacement(err error, config *api.StreamConfig) error {
	if _, failed := errors.AsType[*meta.PlacementError](err); !failed {
		return err
	}
	store := c.js.engineSettings(config).Store
	if c.js.stores == nil || !c.js.stores.Locked(store) {
		return err
	}
	return fmt.Errorf("%w; on %s, %w", err, c.name, &streamhost.NoStoreError{Store: store, Locked: true})
}

// withStore returns a stream's metadata with another store, or without one.
func withStore(metadata map[string]string, store string) map[string]string {
	if metadata[metakey.Store] == store {
		return metadata
	}
	changed := make(map[string]string)
	maps.Copy(changed, metadata)
	changed[metakey.Store] = store
	if store == "" {
		delete(changed, metakey.Store)
	}
	return changed
}

// describeStoreMove says how far the move of a stream to another store has come.
func describeStoreMove(a *meta.Assignment, info *api.ClusterInfo) report.Progress {
	move, unmoved := a.StoreMove, a.Unmoved()
	state, kind := "choosing the next one", "catchup"
	switch {
	case move.Failure != "":
		state = fmt.Sprintf("%s has failed and will retry: %s", move.Turn, move.Failure)
		kind = "blocked"
	case slices.Contains(unmoved, move.Turn):
		state = move.Turn + " is copying"
	case a.MovesShared():
		state = "waiting for a server to open the shared store"
	}
	for _, peer := range info.Replicas {
		if move.Turn == "" && !peer.Current {
			state = "waiting for " + peer.Name + " to be current"
		}
	}
	return report.Progress{Type: kind, Description: fmt.Sprintf("moving to %s: %d of %d replicas done, %s",
		describeTarget(a), len(a.Members)-len(unmoved), len(a.Members), state)}
}

// describeTarget names the store that a stream is moving to.
func describeTarget(a *meta.Assignment) string {
	name := cmp.Or(a.StoreMove.To, a.Store)
	if name == "" {
		return "the default store"
	}
	return "store '" + name + "'"
}

// storeMoveIssues warns if this server cannot move its copy.
func (l *localCopy) storeMoveIssues() []HealthIssue {
	a := l.Assignment()
	if a.StoreMove == nil || a.StoreMove.Turn != l.cluster.name || a.StoreMove.Failure == "" {
		return nil
	}
	text := fmt.Sprintf("JetStream stream '%s > %s' cannot move to %s: %s",
		a.Account, a.Name, describeTarget(a), a.StoreMove.Failure)
	return []HealthIssue{{Account: a.Account, Stream: a.Name, Warning: true, Text: text}}
}
