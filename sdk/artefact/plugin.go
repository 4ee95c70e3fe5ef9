package artefact

import (
	"context"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Plugin is a loaded artefact. It holds no resources: a driver acquires its process or module instances in Open, and
// releases them when the opened value is closed. An unopened plugin therefore costs nothing, and each generation has
// its own process or instances.
type Plugin struct {
	Manifest Manifest
	// Sum is the digest of the file; zero for an address.
	Sum Sum
	// Grants lists the plugin's permissions beyond answering calls.
	Grants []Grant

	// The drivers, nil for a contract that the plugin does not serve. Their Describe methods return the descriptions in
	// the manifest.
	Auth      auth.Driver
	Transform transform.Driver
	Storage   storage.Driver

	// Status returns the plugin's current status. It may be called at any time, and does not block.
	Status func() Status
	// Restart replaces the open drivers with ones from the current artefact, and returns when they are serving. It is
	// for stores, because two generations of a store cannot be open at once. It is nil if the runtime does not support
	// it.
	Restart func(context.Context) error
}

// Grant is one permission of a plugin.
type Grant struct {
	Name string // such as "env HOME" or "clock"
	// Enforced means that the runtime prevents what is not granted. Otherwise the grant only documents the intent.
	Enforced bool
}

// Status is the current status of a plugin, across all its open drivers.
type Status struct {
	State State
	// Since is when the plugin entered State.
	Since time.Time
	// Reason is why the plugin is not running, or what keeps interrupting a running one, or nil.
	Reason error
	// Instances is the number of live processes or module instances.
	Instances int
	// Restarts is the number of instances that replaced a failed one.
	Restarts uint64
	// PID is the process ID, or 0 unless there is exactly one process.
	PID int
	// Memory is the plugin's memory in bytes, if the runtime knows it.
	Memory uint64
	// Sum is the digest of the file that was started last, if the runtime reads the file at each start. It differs from
	// Plugin.Sum if a replaced file was started after a failure.
	Sum Sum
	// Figures are the plugin's own counters by name; nil if it has none.
	Figures map[string]uint64
	// StateUsage is the part of the grant state that is in use, from 0 to 1.
	StateUsage float64
}

// State is the life-cycle state of a plugin.
type State uint8

// The states.
const (
	Idle       State = iota // no driver is open
	Starting                // starting for the first time
	Running                 // serving calls
	Restarting              // failed, and about to be restarted
	Stopped                 // failed too often: calls fail at once, and restarts are rare
	Failing                 // still receives calls, but the last one terminated an instance
)

// String names the state as monitoring shows it.
func (s State) String() string {
	switch s {
	case Starting:
		return "starting"
	case Running:
		return "running"
	case Restarting:
		return "restarting"
	case Failing:
		return "failing"
	case Stopped:
		return "stopped"
	default:
		return "idle"
	}
}
