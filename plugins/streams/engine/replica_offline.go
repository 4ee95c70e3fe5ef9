package engine

import (
	"context"
	"strings"

	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
)

// loadReplicasAsStreams implements Options.ReplicasAsStreams. It logs and skips a replica that cannot be loaded.
func (e *Engine) loadReplicasAsStreams(ctx context.Context) {
	for _, r := range e.Replicas() {
		s, err := e.loadReplicaAsStream(ctx, r.ID, r.Store)
		if err != nil {
			e.log.Error("A replica cannot be read", "account", r.Name.Account, "stream", r.Name.Stream, "error", err)
			continue
		}
		e.streams[r.ID] = s
		e.recovered = append(e.recovered, s)
	}
}

func (e *Engine) loadReplicaAsStream(ctx context.Context, id layout.StreamID, store string) (*Stream, error) {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return nil, err
	}
	d, err := storeio.Document(ctx, session, id.ReplicaKey())
	if closeErr := storeio.Close(ctx, session); err == nil {
		err = closeErr
	}
	switch {
	case err != nil:
		return nil, err
	case d == nil:
		return nil, ErrIncomplete
	}
	return e.loadStream(ctx, id, store, d)
}

// loadsAsStream reports whether a stream is a replica that Options.ReplicasAsStreams applies to.
func (e *Engine) loadsAsStream(id layout.StreamID) bool {
	if !e.replicasAsStreams {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	_, stored := e.storedReplicas[id]
	return stored
}

// IsSetAside reports whether this server's last replica of a stream is in a damaged store that was set aside. Internal
// use: only the server's replication needs it.
func (e *Engine) IsSetAside(id [15]byte) bool {
	return e.stores.Where(layout.StreamID(id).Log(layout.SetAside)) != ""
}

// SetAsideFrom returns the name of that store, or "" if it is not known. Internal use, like IsSetAside.
func (e *Engine) SetAsideFrom(id [15]byte) string {
	return strings.TrimPrefix(e.stores.Where(layout.StreamID(id).Log(layout.SetAside)), setaside.StorePrefix)
}

// ForgetSetAside records that such a replica is replaced, or no longer needed. Internal use, like IsSetAside.
func (e *Engine) ForgetSetAside(id [15]byte) {
	if !e.IsSetAside(id) {
		return
	}
	if err := e.stores.Forget(layout.StreamID(id).Log(layout.SetAside)); err != nil {
		e.log.Warn("Failed to update the catalogue of logs", "error", err)
	}
}
