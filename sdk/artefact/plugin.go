package artefact

import (
	"context"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Plugin is an artefact that can be used. It holds nothing that would have to be given
// back: what a driver needs to serve (a process, instances of a module) it takes in Open,
// and gives back in the Close of what it has opened. So a plugin that nobody opens costs
// nothing, and every generation has a process, or instances, of its own.
type Plugin struct {
	Manifest Manifest
	// Sum is the digest of the file; zero for an address.
	Sum Sum
	// Grants lists what the plugin may do beside answering.
	Grants []Grant

	// The drivers, nil for a contract that the plugin does not serve. What they describe is
	// what the manifest says.
	Auth      auth.Driver
	Transform transform.Driver
	Storage   storage.Driver

	// Status tells how the plugin is. It is called at any time, and does not wait.
	Status func() Status
	// Restart exchanges what is open for the same of the artefact as it is now, and returns when
	// that serves. It is for stores, of which no two can be open; nil when the runtime cannot.
	Restart func(context.Context) error
}

// Grant is something that a plugin may do.
type Grant struct {
	Name string // such as "env HOME" or "clock"
	// Enforced: the runtime keeps the plugin from doing what it is not granted. Otherwise
	// the grant only says what was meant.
	Enforced bool
}

// Status is how a plugin is at a moment: all that was opened of it taken together.
type Status struct {
	State State
	// Since when it is in that state.
	Since time.Time
	// Reason why it is not running; nil when it is.
	Reason error
	// Instances are processes, or instances of a module, that live.
	Instances int
	// Restarts counts those that took the place of one that failed.
	Restarts uint64
	// PID of the process; 0 when there is none, or several.
	PID int
	// Memory that is held, in bytes, where the runtime knows.
	Memory uint64
	// Figures are what the plugin counts by names of its own; nil when it counts nothing.
	Figures map[string]uint64
}

// State is what a plugin is doing.
type State uint8

// The states.
const (
	Idle       State = iota // nothing is open
	Starting                // for the first time
	Running                 // it answers
	Restarting              // it failed, and is about to be started again
	Stopped                 // it failed too often, and is not started again by itself
	Failing                 // it is there and is asked, but its last call ended an instance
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
