package wiring

import (
	"context"
	"net/http"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/core/netio/websocket"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/auth"
)

// Modules provide the values in this file from Module.New. The core and other modules use them if they are there.

// AccountObserver is called when an account that is not configured has been defined, changed or removed.
type AccountObserver func(*auth.Account)

// AccountUse reports whether a module has data of an account, which must therefore not be forgotten.
type AccountUse func(name string) bool

// PrivateStoreDir returns the store directory that the server has chosen by itself, or "". The caller holds the control
// lock.
type PrivateStoreDir func() string

// StoreChange returns why a reload from old to next would refuse the settings of the stores. It opens none, so it
// only warns of what depends on their data.
type StoreChange func(old, next *config.Options, plugins *host.Plugins) (warnings []string, err error)

// ReloadNotes returns what an operator should know after the latest reload. The caller holds the control lock.
type ReloadNotes func() []string

// MoveProgress returns a line for each move between stores that the configuration asks for. The caller must not hold
// the control lock.
type MoveProgress func() []string

// Backup serves [BackupVerb] on the admin socket.
type Backup http.Handler

const (
	// BackupVerb requests a backup of the store named by the query parameter "store".
	BackupVerb = admin.BackupName
	// BackupRecords is the response header that holds the number of records.
	BackupRecords = "Trellis-Records"
	// BackupFailure is the response trailer that holds the error of an incomplete backup.
	BackupFailure = "Trellis-Failure"
)

// MetaGroup is the server's part in a JetStream cluster. Its methods do nothing while there is none.
type MetaGroup interface {
	// Extension returns this server's part in extending a domain, for the handshake of a leaf node connection.
	Extension() leaf.Extension
	// Discover looks for the JetStream servers behind a new connection.
	Discover()
	// Members returns the JetStream servers of this cluster, including those that are offline.
	Members() []string
	// CheckArrivals implements module.Host.CheckArrivals.
	CheckArrivals() error
}

// MQTT is what the WebSocket listener and leaf nodes need of that protocol.
type MQTT interface {
	// WebSocketEndpoint serves MQTT over WebSocket. MQTT must be enabled, and its component started.
	WebSocketEndpoint(*config.Options) websocket.Endpoint
	// LocalSubjects returns the subjects of an account that must not cross a leaf node connection.
	LocalSubjects(account string) []string
	// Warnings returns those about the streams and transforms that keep clients waiting.
	Warnings() []PluginCondition
}

// MessageCounter returns, by account, the number of messages in this server's copies of the streams with a name,
// except those that match a filter. It is provided while JetStream runs.
type MessageCounter func(stream string, except ...string) map[string]uint64

// Deployments are the deployed transforms.
type Deployments interface {
	// CatchUp ends the start: it loads the deployments that the server has missed, and then resumes what has waited for
	// them. A long wait goes on in the background. The caller holds the control lock.
	CatchUp() error
	// Load applies what this server's replica of the meta group records.
	Load(context.Context) error
	// HoldsClients reports whether clients still wait for the deployments.
	HoldsClients() bool
	// Purge removes the transforms of a tenant from all servers, with their histories.
	Purge(ctx context.Context, tenant string) error
}

// ClusterImport is the import of the streams that a cluster of nats-server has left.
type ClusterImport interface {
	// Waiting says what the import waits for, or returns "" if none is in progress.
	Waiting() string
	// HoldsFounding reports whether no cluster may be founded yet, given the number of routes that have not answered.
	HoldsFounding(unanswered int) bool
}
