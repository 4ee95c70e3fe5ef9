package storemove

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// Server is the parts of a running server that keep data in its stores. Those that do not run are nil.
type Server struct {
	Stores      *store.Stores
	Engine      *engine.Engine
	Controllers []*controller.Controller
	Deployments *rollout.Manager
	Meta        MetaReplica
	// MoveRegistry moves the replica of the registry of NATS Streaming.
	MoveRegistry func(ctx context.Context, store string, maxWait time.Duration) error

	// Roles are those that the configuration sets or cannot leave out. The others follow the default one.
	Roles []store.Role
	// FreeSpace returns the bytes available in the file system of a path, or 0 if that is unknown.
	FreeSpace func(path string) int64
	// CheckDownload returns an error if the server's limit has no room for uploaded bytes of JetStream's streams.
	CheckDownload func(uploaded int64) error
}

// MetaReplica is the server's replica of the meta group.
type MetaReplica interface {
	// Home returns the store that holds it, and its log.
	Home() (*store.Store, storage.LogID)
	MoveTo(context.Context, *store.Store) error
}

func persistent(s *store.Store) bool { return s.Description().Capabilities&storage.Persistent != 0 }

// refusal returns why nothing can move between the selected stores, or "". The source is open or shared.
func (s *Server) refusal(q Selection) string {
	if refusal := s.sharedRefusal(q); refusal != "" || s.isShared(q.To) {
		return refusal
	}
	source, target := s.Stores.Store(q.From), s.Stores.Store(q.To)
	switch {
	case s.Stores.Locked(q.To):
		return fmt.Sprintf("the key of store %q is missing or wrong", q.To)
	case target == nil:
		return fmt.Sprintf("there is no store %q: add it to the configuration, and reload", q.To)
	case !persistent(target) && (source == nil || persistent(source)):
		return fmt.Sprintf("store %q loses its data at a restart", q.To)
	case target.Unwritable():
		return fmt.Sprintf("store %q is full, or has failed", q.To)
	}
	return ""
}

// downloadRefusal returns why the selected streams cannot leave a tiered store for one that is not, or "".
func (s *Server) downloadRefusal(inv *inventory, q Selection) string {
	if s.CheckDownload == nil || !s.Stores.Tiered(q.From) || s.Stores.Tiered(q.To) {
		return ""
	}
	var uploaded int64
	for _, held := range inv.held {
		data := held.plain
		if local := s.copyOf(held.id); local != nil {
			data = local.Stream()
		}
		if data != nil && held.name.Kind == jetStreamKind && s.moves(held, q) {
			uploaded += data.Uploaded()
		}
	}
	if err := s.CheckDownload(uploaded); err != nil {
		return err.Error()
	}
	return ""
}

// maxHeadroom is the most that a move leaves free of the target's disk. It is the file driver's default reserve.
const maxHeadroom = 1 << 30

// room returns the bytes that a move may add to a store, or -1 if that is unknown.
func (s *Server) room(target *store.Store) int64 {
	if target.Path() == "" || s.Stores.Tiered(target.Name()) {
		return -1
	}
	free := s.FreeSpace(target.Path())
	if free <= 0 {
		return -1
	}
	return free - min(free/4, maxHeadroom)
}

// copyOf returns the controlled copy of a stream, or nil.
func (s *Server) copyOf(id streamID) *controller.Copy {
	for _, c := range s.Controllers {
		if local := c.Copy(id); local != nil {
			return local
		}
	}
	return nil
}
