package program

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
)

// streamingProgram is the name under which the daemon takes the flags, files and signals of nats-streaming-server.
const streamingProgram = "nats-streaming-server"

// exitTerminated is the exit code of nats-streaming-server after SIGTERM.
const exitTerminated = 143

// streaming reports whether the program was started as nats-streaming-server.
func (p Process) streaming() bool {
	return strings.TrimSuffix(filepath.Base(p.Program), ".exe") == streamingProgram
}

// parseFlags reads the command line of the program that this one was started as.
func (p Process) parseFlags() (*config.CommandLine, error) {
	if !p.streaming() {
		return config.ParseFlags(p.Args)
	}
	command, err := config.ParseStreamingFlags(p.Args)
	if err == nil {
		command.Config = cmp.Or(command.Config, command.StreamingConfig)
	}
	return command, err
}

// load reads the configuration files of the command line. There may be none.
func (p Process) load(command *config.CommandLine) (*config.Options, *option.Report, error) {
	switch {
	case p.streaming():
		return config.LoadStreaming(command.Config, command.StreamingConfig, p.Environment)
	case command.Config == "":
		return config.Default(), new(option.Report), nil
	case p.isServing:
		tree, err := config.Parse(command.Config, p.Environment)
		if err != nil {
			return nil, nil, err
		}
		o, report := config.ReadForReload(command.Config, tree)
		return o, report, nil
	}
	return config.Load(command.Config, p.Environment)
}

// printUsage prints the flags of the program that this one was started as.
func (p Process) printUsage(modules node.Modules) {
	if p.streaming() {
		fmt.Fprintf(p.Stdout, "Usage: %s [flags]\n", streamingProgram)
		printFlags(p.Stdout, config.StreamingFlags(), modules)
	} else {
		printUsage(p.Stdout, modules, !p.replacesAnother())
	}
}

// printStreamingVersion prints the line that scripts for nats-streaming-server parse, then our own version.
func printStreamingVersion(w io.Writer, b buildinfo.Build) {
	fmt.Fprintf(w, "%s version %s, nats-server: v%s - %s: v%s\n",
		streamingProgram, buildinfo.StreamingVersion, broker.NATSVersion, name, b.Version)
}
