package daemon

import (
	"context"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/server/standard"
)

// Drivers lists the drivers that are compiled into a program, contract by contract.
type Drivers = host.Drivers

// Main runs the server with the given drivers, and ends the process. It is the whole of a main function.
func Main(drivers Drivers) { program.Main(standard.With(drivers)...) }

// Process is the process that the server runs in. It has the fields of program.Process.
type Process program.Process

// Run is like Main, but takes the process's environment from p. It returns the exit code: at once if the command line
// asks for no server or the server cannot start, and otherwise after a signal or when ctx ends.
func Run(ctx context.Context, p Process, drivers Drivers) int {
	return program.Run(ctx, program.Process(p), standard.With(drivers)...)
}

// SignalError is the type of an error that no exported function returns.
type SignalError struct{ Text string }

func (e *SignalError) Error() string { return e.Text }
