package module

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Module is one part of a program. Only Name is required. It holds no state, so any number of servers can use it.
type Module struct {
	// Name consists of lower-case letters, digits and underscores, and begins with a letter.
	Name string
	// Needs names the modules that start before this one and stop after it. A program without one of them is refused.
	Needs []string
	// After is Needs for modules that may be absent.
	After []string

	// Options describes the block modules { NAME { ... } }. A reload cannot change an option that is marked Refused.
	Options *option.Table
	// Features are the built-in options that the module implements, such as config.FeatureMQTT.
	Features []string
	// Drivers are added to those that a configuration can name.
	Drivers host.Drivers
	// Commands are added to those of the program.
	Commands []Command

	// Check compares the module's settings, which have passed Options, with the rest of the configuration. It runs for
	// the flag -t, at the start and at a reload. An error in report refuses the configuration, and -t prints warnings.
	// Settings.PosOf gives the positions.
	Check func(o *config.Options, settings *option.Settings, report *option.Report)
	// Validate refuses options that the module cannot run with. active holds the options that a reload replaces, and is
	// nil at the start.
	Validate func(next, active *config.Options) error
	// CheckDrivers checks the module's driver settings without running a plugin, and returns warnings. The errors of
	// all modules are shown together if they are of type *option.InvalidError.
	CheckDrivers func(o *config.Options, plugins *host.Plugins) (warnings []string, err error)
	// Preview says, for the flag -t, what the next start would do with stored data. An error is why it would fail.
	Preview func(o *config.Options) (lines []string, err error)

	// New returns the components of one server. It acquires nothing.
	New func(*Host) []Component
}
