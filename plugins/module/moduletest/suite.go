package moduletest

import (
	"testing"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/module"
)

// Suite describes the module under test.
type Suite struct {
	// Modules are the module, those that it needs, and its drivers.
	Modules []module.Module
	// Setup is called for each server. It chooses ports and directories that no other server has.
	Setup func(t *testing.T) Setup
}

// Setup has the configurations of one server. Unless they say otherwise, it listens on a free port of 127.0.0.1.
type Setup struct {
	// Enabled is a configuration under which the module runs.
	Enabled string
	// Changed changes an option of the module, and Disabled turns it off. Leave one empty if a reload cannot do that.
	Changed, Disabled string
	// Observe finds out, as a client would, which configuration is in effect. It is called repeatedly until it returns
	// what is expected, also before the server starts and after it stops.
	Observe func(*program.Server) State
}

// State is what clients see of a module.
type State string

// The states.
const (
	Off     State = "off" // the module serves nothing, and holds no port
	Enabled State = "enabled"
	Changed State = "changed"
)

// Run runs the checks as parallel subtests.
func Run(t *testing.T, s Suite) {
	t.Helper()
	if len(s.Modules) == 0 || s.Setup == nil {
		t.Fatal("the suite needs Modules and Setup")
	}
	for _, c := range checks {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(&trial{TB: t, modules: s.Modules, setup: func() Setup { return s.Setup(t) }, timeout: timeout})
		})
	}
}
