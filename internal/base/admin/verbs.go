package admin

import "slices"

// Values of [Verb.Module].
const (
	core      = ""
	console   = "console"
	streams   = "streams"
	streaming = "streaming"
)

// BackupName is the name of [StoreBackup].
const BackupName = "STORE.BACKUP"

// The verbs.
var (
	AuthTest         = declare(Verb{name: "AUTH.TEST", module: core, socketOnly: true})
	Build            = declare(Verb{name: "BUILDZ", module: core})
	Consumerz        = declare(Verb{name: "CONSUMERZ", module: core})
	Transferz        = declare(Verb{name: "TRANSFERZ", module: core})
	ConfigOrigin     = declare(Verb{name: "CONFIG.ORIGIN", module: core, socketOnly: true})
	ConfigReload     = declare(Verb{name: "CONFIG.RELOAD", module: core})
	PluginConnect    = declare(Verb{name: "PLUGIN.CONNECT", module: core, socketOnly: true})
	PluginLogs       = declare(Verb{name: "PLUGIN.LOGS", module: core})
	PluginQuarantine = declare(Verb{name: "PLUGIN.QUARANTINE", module: core})
	PluginReload     = declare(Verb{name: "PLUGIN.RELOAD", module: core})
	PluginStatus     = declare(Verb{name: "PLUGIN.STATUS", module: core})
	PluginTap        = declare(Verb{name: "PLUGIN.TAP", module: core})
	StoreConnect     = declare(Verb{name: "STORE.CONNECT", module: core, socketOnly: true})
	Streamz          = declare(Verb{name: "STREAMZ", module: core})
	Transformz       = declare(Verb{name: "TRANSFORMZ", module: core})

	ConsoleHistory = declare(Verb{name: "CONSOLE.HISTORY", module: console})

	ClusterRescue = declare(Verb{name: "CLUSTER.RESCUE", module: streams})
	Doctor        = declare(Verb{name: "DOCTOR", module: streams})
	DoctorAccept  = declare(Verb{name: "DOCTOR.ACCEPT", module: streams})
	DoctorReport  = declare(Verb{name: "DOCTOR.REPORT", module: streams})
	StoreBackup   = declare(Verb{name: BackupName, module: streams, socketOnly: true})
	StoreInspect  = declare(Verb{name: "STORE.INSPECT", module: streams})
	StoreMove     = declare(Verb{name: "STORE.MOVE", module: streams})
	Storez        = declare(Verb{name: "STOREZ", module: streams})

	StreamingLost   = declare(Verb{name: "STREAMING.LOST", module: streaming})
	StreamingRescue = declare(Verb{name: "STREAMING.RESCUE", module: streaming})
)

// Verb identifies a kind of request.
type Verb struct {
	name       string
	module     string
	socketOnly bool
}

// Name returns the end of the request's subject, which is also its path on the admin socket.
func (v Verb) Name() string { return v.name }

// Module returns the built-in module that serves the request, or "" for the core.
func (v Verb) Module() string { return v.module }

// SocketOnly reports whether the request is left out of the system account.
func (v Verb) SocketOnly() bool { return v.socketOnly }

var verbs []Verb // complete once the package is initialized

func declare(v Verb) Verb {
	verbs = append(verbs, v)
	return v
}

// Verbs returns all verbs.
func Verbs() []Verb { return slices.Clone(verbs) }
