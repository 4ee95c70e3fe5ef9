package daemon

import (
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/server/standard"
)

// Drivers lists the drivers that are compiled into a program, contract by contract.
type Drivers = host.Drivers

// Main runs the server with the given drivers, and ends the process. It is the whole of a main function.
func Main(drivers Drivers) { program.Main(standard.With(drivers)...) }
