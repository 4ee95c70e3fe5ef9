package program

import (
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/trellismq/trellis/cmd/program/internal/earlysignal"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
)

// Main runs the program with the given modules, and ends the process. It is the whole of a main function. The first
// argument may name a module's command, or "version". Otherwise the program is the server.
func Main(modules ...module.Module) {
	if code, found := runCommand(os.Args, modules); found {
		os.Exit(code)
	}
	tuneGC(os.Getenv("GOGC") != "")
	signals := earlysignal.Signals
	signal.Notify(signals, handled()...)
	// The server outlives the reader of its log. Plugin processes would inherit signal.Ignore.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	args := os.Args[1:]
	os.Args = slices.Concat(os.Args[:1], config.Redact(args)) // profiles show them
	os.Exit(supervise(Process{
		Program:     os.Args[0],
		Args:        args,
		Environment: os.LookupEnv,
		Stdout:      os.Stdout,
		Stderr:      os.Stderr,
		Signals:     signals,
	}, modules))
}

// Process is the process that the program runs in, as far as it matters to it.
type Process struct {
	Program     string             // what it was started as; default: the name of ours
	Args        []string           // without the name of the program
	Environment config.Environment // for variables in configuration files
	Stdout      io.Writer          // help and version, nothing else
	Stderr      io.Writer          // mistakes, and the log unless it has a file
	Signals     <-chan os.Signal   // of the operator, to the server
	Ready       func()             // called when clients are let in; may be nil
	// Starting is called every few seconds during a long start, with a line that describes it. It may be nil.
	Starting func(status string)

	isServing bool // the configuration is read for a reload
}

// variable returns a variable of the environment, empty when it is not set.
func (p Process) variable(name string) string {
	if p.Environment == nil {
		return ""
	}
	value, _ := p.Environment(name)
	return value
}
