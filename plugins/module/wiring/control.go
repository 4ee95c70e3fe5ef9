package wiring

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/auth"
)

// Life cycle errors.
var (
	ErrNotStarted = errors.New("server is not started")
	ErrShutdown   = errors.New("server is shut down")
)

const (
	// ShutdownTimeout is the deadline of a whole shutdown. The files in the folder deploy allow more than this.
	ShutdownTimeout = 90 * time.Second
	// StopTimeout is the timeout of the context that a component's Stop gets. Its DrainTime extends that, and the
	// deadline of a shutdown may shorten it.
	StopTimeout = 10 * time.Second
	// DrainTimeout bounds how long HTTP responses in progress may delay a shutdown.
	DrainTimeout = time.Second
	// ClientGrace is how long a shutdown stores or sends messages before it disconnects the clients.
	ClientGrace = 100 * time.Millisecond
	// ProgressInterval is the time between two log lines about the progress of an import.
	ProgressInterval = 5 * time.Second
)

// Control is the core's life cycle, and its requests to other servers.
type Control interface {
	// Process describes how the server is run.
	Process() Process
	// Lacks reports whether the program was built without the named built-in module.
	Lacks(module string) bool

	// Serving reports whether the start has succeeded.
	Serving() bool
	// Exclusively runs do under the control lock, which the start, reloads and the shutdown hold. It stops waiting for
	// the lock when ctx ends or the shutdown begins.
	Exclusively(ctx context.Context, do func() error) error
	// WhileServing is Exclusively for operations that need a started server.
	WhileServing(ctx context.Context, do func() error) error
	// SetProgress describes the current step of the start for the service manager. ReportProgress sends it at once.
	SetProgress(status string)
	ReportProgress(status string)

	// Postpone keeps the components that need something from starting, and Resume starts them. The caller of both holds
	// the control lock.
	Postpone(Need)
	Resume(Need) error
	Postponed(Need) bool
	// UsesEngine reports whether a component that needs the stream engine is enabled.
	UsesEngine(*config.Options) bool
	// AwaitAdmission returns when clients no longer wait for the cluster's deployed transforms, or ctx ends.
	AwaitAdmission(ctx context.Context)

	// CloseUnpinned disconnects the clients of a listener, which have the given types, whose keys are no longer pinned.
	CloseUnpinned(old, next *config.TLS, types ...auth.ConnectionType)
	// ObserveFor serves a user's request about the transforms that the user's account has deployed.
	ObserveFor(ctx context.Context, verb string, user broker.Grant, body []byte) (any, error)
	// RoutedServers returns the names of the servers that this one has a route to, by ID.
	RoutedServers() map[string]string
	// Serves reports whether the server with an ID listens for a request of the system account.
	Serves(id, verb string) bool
	// Ask sends such a request, and returns the response.
	Ask(ctx context.Context, id, verb string, body []byte) ([]byte, error)
}

// Findings returns those of the running components, with the modules' names in front. The core provides it.
type Findings func(context.Context) []module.Finding

// Transfers returns all transfers of this server, as operators may see them. The core provides it.
type Transfers func() []transfer.Status

// ComponentTransfers returns the transfers that running components report. The core provides it.
type ComponentTransfers func() []transfer.Status

// StreamTransfers returns the transfers of the streams that this server leads. It is provided while JetStream runs.
type StreamTransfers func() []transfer.Status

// Need is what a component's start may have to wait for.
type Need int

// The needs, as in the fields of module.Component.
const (
	NeedsStreams Need = iota
	NeedsTransforms
)

// Process is what the owner of a server has chosen, apart from the configuration.
type Process struct {
	Log broker.Logger
	// PluginLog is Log for drivers. It also keeps each plugin's latest lines.
	PluginLog *slog.Logger
	// ForceDebugf and ForceTracef log whatever the debug and trace options say, if the owner's log can.
	ForceDebugf, ForceTracef func(format string, args ...any)
	Network                  hostnet.Network
	// Quit asks for a shutdown without an error.
	Quit func()
	// DontListen is set if there is no client port.
	DontListen bool
	// TemporaryStore is set if streams go to a temporary directory unless store_dir is configured.
	TemporaryStore bool
	// QuitIfLameDuck ends the start if lame duck mode has been requested. A start that only waits calls it. It may be
	// nil.
	QuitIfLameDuck func()
}

// ApplyInitial prepares and commits an owner's first options.
func ApplyInitial(ctx context.Context, owner config.Owner, o *config.Options) error {
	change, err := owner.Prepare(ctx, nil, o)
	if err == nil && change != nil {
		change.Commit()
	}
	return err
}

// PluginConditions returns what doctor lists of authenticators, transforms, stores, the dependencies of modules and
// weak secrets. The core provides it.
type PluginConditions func(context.Context) []PluginCondition

// StoreConditions returns the part of [PluginConditions] that is about stores. It reads from each store, and returns
// when ctx ends. The module streams provides it.
type StoreConditions func(context.Context) []PluginCondition

// SharedStoreConditions is StoreConditions for the shared stores of a cluster, which only their owner has open. It does
// not block. The module jetstream provides it.
type SharedStoreConditions func() []PluginCondition

// PluginCondition is one of those. It is only a note if its state is that of serving.
type PluginCondition struct {
	Name string
	diagnosis.Condition
}

// Callers is the kind under which the network holds the remote clients of modules, which are refused meanwhile.
const Callers = "caller"

// LoginTimes calls report for each authenticator, with the times of its latest failure since its last verdict, and of
// the latest verdict that has ended failures. Either may be zero. The core provides it.
type LoginTimes func(report func(name string, failed, recovered time.Time))
