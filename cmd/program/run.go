package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
)

// Exit codes (process, exit codes).
const (
	exitOK     = 0
	exitFailed = 1
	// exitNeedsRestart is the answer of --test_reload to a valid file that a reload cannot apply.
	exitNeedsRestart = 3
)

// configVariable names the configuration file that is read when the command line
// names none, for images and units that bring one.
const configVariable = "TRELLIS_CONFIG"

// Run is Main in a process of the caller's. It returns the exit code: at once
// when the command line asks for no server or the server cannot be started, else
// after a signal or when ctx ends.
func Run(ctx context.Context, p Process, list ...module.Module) int {
	modules, err := node.NewModules(list...)
	if err != nil {
		return p.fail(err)
	}
	command, err := p.parseFlags()
	if err != nil {
		return p.misused(err, modules)
	}
	switch {
	case command.Version && p.streaming():
		printStreamingVersion(p.Stdout, buildinfo.Current())
		return exitOK
	case command.Version:
		printVersion(p.Stdout, p.Program, buildinfo.Current())
		return exitOK
	case command.Help:
		p.printUsage(modules)
		return exitOK
	case command.HelpTLS:
		printTLSHelp(p.Stdout)
		return exitOK
	}
	if command.Signal != "" {
		if err := sendSignal(command.Signal); err != nil {
			return p.fail(err)
		}
		return exitOK
	}
	if command.Config == "" && !p.streaming() {
		command.Config = p.variable(configVariable)
	}
	registry, err := host.NewRegistry(modules.Drivers())
	switch {
	case err != nil:
		return p.fail(err)
	case command.TestReload != "":
		return p.testReload(ctx, command, modules, registry)
	case command.Test:
		return p.test(command, modules, registry)
	}
	return p.serve(ctx, command, modules, registry)
}

// misused answers a command line that cannot be understood.
func (p Process) misused(err error, modules node.Modules) int {
	var word *config.CommandError
	if errors.As(err, &word) && !p.replacesAnother() {
		return p.fail(fmt.Errorf("%w\nOnly flags can follow a flag: a command goes first, and the server starts "+
			"without one.\nIf this is a configuration file, write: -c %q", err, word.Word))
	}
	if _, ok := errors.AsType[*config.FlagError](err); !ok {
		return p.fail(err)
	}
	fmt.Fprintln(p.Stderr, err)
	if p.replacesAnother() {
		p.printUsage(modules)
	} else {
		fmt.Fprintf(p.Stderr, "Run %q for usage.\n", name+" --help")
	}
	if p.streaming() {
		return exitOK // as that program does
	}
	return exitFailed
}

// fail says why there is no server, before there is a log to say it in.
func (p Process) fail(err error) int {
	fmt.Fprintf(p.Stderr, "%s: %s\n", name, strings.TrimSuffix(err.Error(), "\n"))
	return exitFailed
}

// serve runs a server until a signal or ctx ends it.
func (p Process) serve(
	ctx context.Context, command *config.CommandLine, modules node.Modules, registry *host.Registry,
) int {
	exitInvalid, err := p.refusalCode()
	if err != nil {
		return p.fail(err)
	}
	variables := new(admin.Variables)
	p.Environment = variables.Record(p.Environment)
	configure := func() (*config.Options, error) { return p.configure(command, modules, registry) }
	o, err := configure()
	if err != nil && exitInvalid != exitFailed {
		o, err = awaitValid(ctx, p.Signals, configure)
	}
	if errors.Is(err, errInterrupted) {
		return exitOK
	}
	if err != nil {
		p.fail(err)
		return exitInvalid
	}
	program := filepath.Base(cmp.Or(p.Program, name))
	log, err := logging.Open(&o.Logging, logging.Process{Name: program, PID: os.Getpid(), Stderr: p.Stderr})
	if err != nil {
		err = filetext.Of(o.Written).Err(err)
		fmt.Fprintf(p.Stderr, "%s%v\n", logging.AppendTime(nil, time.Now(), false), err)
		return exitFailed
	}
	defer log.Close()
	ctx, quit := context.WithCancel(ctx)
	signals := newSignalHandler(quit, log)
	signals.ignoreLameDuck = p.streaming()
	drainCtx, stopReceiving := signals.receive(ctx, p.Signals)
	defer signals.wait()
	defer stopReceiving()
	defer quit()
	signals.watch(ctx, o.ReloadOnChange)
	c := node.Config{
		Modules: modules, Registry: registry, Options: o, File: command.Config,
		Log: log, Quit: quit, DrainContext: drainCtx, Starting: p.Starting, QuitIfLameDuck: signals.quitIfLameDuck,
		ForceDebugf: log.ForceDebugf, ForceTracef: log.ForceTracef,
		CommandLine: os.Args, Hooks: node.HooksFrom(ctx), DefaultAdminSocket: true, Variables: variables,
		DontListen: p.streaming() && o.Streaming.NATSURL != "",
	}
	p.isServing = true
	if command.Config != "" {
		c.Load = func() (*config.Options, error) {
			next, _, err := p.read(command)
			if err == nil && p.streaming() {
				next.Streaming = o.Streaming // that program reloads only the options of NATS
			}
			return next, err
		}
	}
	n := newNode(ctx, c, program)
	if err := n.Start(); err != nil && ctx.Err() == nil {
		logFatal(log, err)
		p.repeatOnStderr(o, err)
		n.Shutdown()
		if errors.As(err, new(*option.InvalidError)) {
			return exitInvalid // a plugin has refused its settings
		}
		return exitFailed
	}
	if p.Ready != nil && ctx.Err() == nil {
		p.Ready()
	}
	signals.serve(ctx, n)
	log.Noticef("Initiating Shutdown...")
	n.Shutdown()
	log.Noticef("Server Exiting..")
	switch {
	case n.Failure() != nil:
		p.repeatOnStderr(n.Options(), n.Failure())
		return exitFailed
	case p.streaming() && signals.terminated.Load():
		return exitTerminated
	}
	return exitOK
}

// repeatOnStderr prints a fatal error if the log goes elsewhere, so that the process does not exit silently.
func (p Process) repeatOnStderr(o *config.Options, err error) {
	if l := o.Logging; l.File != "" || l.RemoteSyslog != "" || l.Syslog {
		p.fail(filetext.Of(o.Written).Err(err))
	}
}

// newNode returns a server with the components that manage the process.
func newNode(ctx context.Context, c node.Config, program string) *node.Node {
	profiler := &profiler{log: c.Log}
	ports := &portsFile{log: c.Log, program: program, profiler: profiler}
	c.Process = []module.Component{
		profiler.component(), pidFileComponent(c.Log), ports.component(), heapComponent(), memoryLimitComponent(),
	}
	ports.node = node.New(ctx, c)
	return ports.node
}

// warn prints what a configuration is warned about, one line each.
func warn(w io.Writer, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, line)
	}
}

// logFatal logs why the server cannot start. Each complaint about the configuration gets a line of its own, because
// the log escapes line breaks. So does each further line of a message, which is indented.
func logFatal(log *logging.Log, err error) {
	messages := []string{err.Error()}
	prefix := ""
	if invalid, ok := errors.AsType[*option.InvalidError](err); ok {
		prefix, _, _ = strings.Cut(err.Error(), invalid.Error())
		messages = invalid.Report.Lines()
	}
	for _, message := range messages {
		for line := range strings.SplitSeq(prefix+message, "\n  ") {
			log.Fatalf("%s", line)
		}
	}
}
