package streamhost

import (
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// Host is wiring.Host for a module that needs module streams. The accessors return nil for a part that does not run.
type Host struct{ wiring.Host }

// HostOf returns the Host of a built-in module. It may be called from Module.New.
func HostOf(h *module.Host) Host { return Host{wiring.HostOf(h)} }

// Stores returns the configured stores.
func (h Host) Stores() *store.Stores { return wiring.Get[*store.Stores](h.Contract()) }

// Engine returns the stream engine, which is open while a component uses it.
func (h Host) Engine() *engine.Engine { return wiring.Get[*engine.Engine](h.Contract()) }

// Replication returns nil unless the server runs clustered JetStream.
func (h Host) Replication() *Replication { return wiring.Get[*Replication](h.Contract()) }

// EngineOpener replaces engine.Open in tests. It returns the engine with the function that closes it.
type EngineOpener func(context.Context, engine.Options) (*engine.Engine, func(context.Context) error, error)

// Provide is a hook for node.Hooks.
func (open EngineOpener) Provide(h *module.Host) { module.Provide(h, open) }

// EngineLoadTime is how long it took to open the engine.
type EngineLoadTime time.Duration

// JetStream is provided while that runs.
type JetStream interface {
	// Controller returns nil on a single server.
	Controller() *controller.Controller
}

// DownloadCheck returns an error if max_file has no room for uploaded bytes that a move would make local. It is
// provided while JetStream runs.
type DownloadCheck func(uploaded int64) error

// StoreFollower is notified of the local stores that a reload closes and opens. It is provided while JetStream runs.
type StoreFollower interface {
	// StoreClosed stops serving the store's unreplicated streams, which are given, and its replicas.
	StoreClosed(ctx context.Context, store string, streams []*engine.Stream)
	// StoreReturned serves what the engine has found in the store.
	StoreReturned(store string, streams []*engine.Stream, replicas []engine.StoredReplica)
}

// Streaming is provided by the module of NATS Streaming.
type Streaming interface {
	// Runs reports whether a server runs. It waits for one that is recovering.
	Runs() bool
	// ClusterNode returns nil unless the server is a node of a NATS Streaming cluster.
	ClusterNode() StreamingNode
	// Health returns why the server does not work, or nil. It does not look at the channels.
	Health() error
	// Streams returns this server's copies of the channels and the registry.
	Streams() []*engine.Stream
}

// Streaming returns nil in a program without that module.
func (h Host) Streaming() Streaming { return wiring.Get[Streaming](h.Contract()) }

// StreamingNode returns nil unless the server runs a node of a NATS Streaming cluster.
func (h Host) StreamingNode() StreamingNode {
	if streaming := h.Streaming(); streaming != nil {
		return streaming.ClusterNode()
	}
	return nil
}

// StreamingNode is a node of a NATS Streaming cluster, as a move between stores and a diagnosis need it.
type StreamingNode interface {
	ID() string
	Members() ([]string, error)
	// Peers returns the IDs of the other nodes that are connected.
	Peers() []string
	// Inquire passes a request to another node's [MoveInquiry].
	Inquire(ctx context.Context, id string, request []byte) ([]byte, error)
	Controller() *controller.Controller
	MoveRegistry(ctx context.Context, store string, maxWait time.Duration) error
	// LastMembers is Members without a leader, and so may be out of date.
	LastMembers() []string
	// AskDoctor passes a request to another node's [DoctorInquiry].
	AskDoctor(ctx context.Context, id string, request []byte) ([]byte, error)
	Rescue(ctx context.Context, apply bool) ([]meta.Rescue, error)
}

// DoctorInquiry answers another server's request for `trellis doctor`.
type DoctorInquiry func(ctx context.Context, request []byte) ([]byte, error)

// MoveInquiry answers another server's request about a move between stores.
type MoveInquiry func(ctx context.Context, request []byte) ([]byte, error)
