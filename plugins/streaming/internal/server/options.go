package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streaming/internal/cluster"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Defaults of [Options].
const (
	DefaultClusterID          = "test-cluster"
	DefaultHeartbeatInterval  = 30 * time.Second
	DefaultHeartbeatTimeout   = 10 * time.Second
	DefaultHeartbeatFailCount = 10
)

// Options configures a [Server]. Zero values select the defaults, except in Limits.
type Options struct {
	ClusterID      string
	DiscoverPrefix string

	// Network is used through [Options.network], except by bridges.
	Network natsconn.Network
	// HasPermissions, if set, reports whether clients may be subject to permissions. These judge the subject of a
	// publish request, so the request may then name no other channel.
	HasPermissions func() bool
	// OpenEngine returns the engine, and a function that releases it, which may be nil. Start calls it once. In a
	// fault-tolerant group it is called whenever no active server is heard, until it succeeds, and the stores must not
	// be open before: opening them is what locks out or fences the other servers.
	OpenEngine func(context.Context) (*engine.Engine, func(context.Context) error, error)
	Store      string // name of the engine's store
	// CurrentStore, if set, returns the name that replaces Store after a reload.
	CurrentStore func() string
	// StoreType is reported by monitoring. StoreMemory excludes clustering and fault tolerance, and StoreFile counts
	// 40 more bytes for each message.
	StoreType string

	Limits             limits.Store
	HeartbeatInterval  time.Duration
	HeartbeatTimeout   time.Duration
	HeartbeatFailCount int
	ReplaceDurable     bool

	Partitioning bool            // serve only the channels of Limits.PerChannel
	FTGroup      string          // name of the fault-tolerant group; empty: none
	Cluster      *ClusterOptions // nil: not clustered
	// Bridge maps channels to the JetStream streams that hold their messages.
	Bridge map[string]string

	// Transforms, if set, applies to the messages of channels. BridgeIsClient says that the connections of Network are
	// ordinary clients, so that their NATS server runs the transforms of bridged channels.
	Transforms     channel.Transforms
	BridgeIsClient bool

	// Clock drives ack waits, heartbeats, inactivity limits and retries, and must be the engine's. The time that a
	// request may take to be answered, bridges and the work of a cluster node use real time.
	Clock clock.Clock
	// Log receives complete sentences such as "Streaming Server is ready". The owner adds any prefix. nil discards.
	Log *slog.Logger
	// Tracef, if set, gets a line for every publish, delivery and acknowledgement.
	Tracef func(format string, args ...any)
	// OnStop is called at most once, on its own goroutine, when the server cannot go on after Start has returned. The
	// owner must then call Shutdown. err is nil if this node was removed from its cluster.
	OnStop func(err error)
}

// ClusterOptions configures a node of a cluster.
type ClusterOptions = cluster.Membership

// withDefaults returns the options with the defaults filled in.
func (o Options) withDefaults() Options {
	o.ClusterID = cmp.Or(o.ClusterID, DefaultClusterID)
	o.DiscoverPrefix = cmp.Or(o.DiscoverPrefix, registry.DefaultDiscoverPrefix)
	o.StoreType = cmp.Or(o.StoreType, monitoring.StoreMemory)
	o.HeartbeatInterval = cmp.Or(o.HeartbeatInterval, DefaultHeartbeatInterval)
	o.HeartbeatTimeout = cmp.Or(o.HeartbeatTimeout, DefaultHeartbeatTimeout)
	o.HeartbeatFailCount = cmp.Or(o.HeartbeatFailCount, DefaultHeartbeatFailCount)
	if o.Clock == nil {
		o.Clock = clock.System()
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// network returns the network for connections that answer requests. Of the subjects of servers, they may send only to
// those that begin with one of own.
func (o *Options) network(own ...string) natsconn.Network { return natsconn.Confine(o.Network, own...) }

// Validate checks the options without using Network or OpenEngine. Start calls it.
func (o Options) Validate() error {
	o = o.withDefaults()
	if err := o.Limits.Validate(); err != nil {
		return err
	}
	switch {
	case !limits.IsLiteralSubject(o.ClusterID):
		return fmt.Errorf("stan: cluster ID %q cannot be part of a subject", o.ClusterID)
	case !limits.IsLiteralSubject(o.DiscoverPrefix):
		return fmt.Errorf("stan: discover prefix %q is not a valid subject", o.DiscoverPrefix)
	case o.FTGroup != "" && !limits.IsLiteralSubject(o.FTGroup):
		return fmt.Errorf("ft: group name %q cannot be part of a subject", o.FTGroup)
	case o.HeartbeatInterval < 0 || o.HeartbeatTimeout < 0 || o.HeartbeatFailCount < 0:
		return errors.New("stan: heartbeat settings cannot be negative")
	case o.Cluster != nil && o.StoreType == monitoring.StoreMemory:
		return errors.New("stan: clustering mode not supported with MEMORY store type")
	case o.Cluster != nil && o.Partitioning:
		return errors.New("stan: channels partitioning in clustering mode is not supported")
	case o.Cluster != nil && o.FTGroup != "":
		return errors.New("stan: clustering and fault tolerance cannot be combined")
	case o.FTGroup != "" && o.StoreType == monitoring.StoreMemory:
		return errors.New("ft: only FILE or SQL stores supported in FT mode")
	case o.Partitioning && len(o.Limits.PerChannel) == 0:
		return errors.New("stan: no configured channel")
	}
	return cmp.Or(o.validatePartition(), o.validateBridge())
}

func (o Options) validateBridge() error {
	channels := make(map[string]string) // by stream
	for name, stream := range o.Bridge {
		switch {
		case !limits.ValidName(name) || !limits.IsLiteralSubject(name):
			return fmt.Errorf("stan: bridged channel %q must be a subject without wildcards or white space", name)
		case !limits.IsLiteralSubject(stream) || strings.ContainsAny(stream, `./\*>`):
			return fmt.Errorf("stan: invalid stream name %q for the bridged channel %q", stream, name)
		case strings.HasPrefix(name, "$") || strings.HasPrefix(name, "_STAN.") || strings.HasPrefix(name, "_INBOX."):
			return fmt.Errorf("stan: bridged channel %q is a reserved subject", name)
		case !o.serves(name):
			return fmt.Errorf("stan: bridged channel %q is not in this server's partition", name)
		case channels[stream] != "":
			return fmt.Errorf("stan: channels %q and %q are bridged to the same stream %q", channels[stream], name, stream)
		}
		channels[stream] = name
	}
	return nil
}
