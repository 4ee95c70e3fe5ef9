package commands

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
)

// MainWith runs one of the commands, or the server with the given modules, and ends the process. It is the whole of a
// main function. The commands link the built-in modules in any case; program.Main has only those that it is given.
func MainWith(list ...module.Module) {
	modules, err := node.NewModules(list...)
	if err == nil {
		err = checkCommands(modules)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", programName, err)
		os.Exit(exitFailed)
	}
	// The command of a container may begin with the program that it wants.
	if len(os.Args) > 1 && isProgram(os.Args[1]) {
		os.Args = os.Args[1:]
	}
	name := strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe")
	if _, link := links[name]; !link && !daemonOnly(name) && asksForHelp(os.Args[1:]) {
		printUsage(os.Stdout, modules)
		os.Exit(exitOK)
	}
	args, found := route(name, os.Args[1:])
	if !found {
		program.Main(list...)
	}
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, modules, args, streams{in: os.Stdin, out: os.Stdout, err: os.Stderr})
	release()
	os.Exit(code)
}

// Run runs the command that p.Args name, such as "store", "verify", and returns its exit code. It is to the commands
// what program.Run is to the server. Of p it uses Args, Stdout and Stderr; the standard input is empty.
func Run(ctx context.Context, p program.Process, drivers daemon.Drivers) int {
	modules, err := node.NewModules(standard.With(drivers)...)
	if err != nil {
		fmt.Fprintf(p.Stderr, "%s: %v\n", programName, err)
		return exitFailed
	}
	return run(ctx, modules, p.Args, streams{in: strings.NewReader(""), out: p.Stdout, err: p.Stderr})
}

// links are the programs that the commands stand in for, by name.
var links = map[string][]string{
	"mkpasswd":            {"passwd"},
	"nk":                  {"nkey"},
	"nats-top":            {"top"},
	"nats-account-server": {"account-server"},
}

// daemonOnly reports whether the program has no commands under this name: whatever starts
// these servers knows none, and wants their errors.
func daemonOnly(name string) bool { return name == "nats-server" || name == "nats-streaming-server" }

// programName is the name under which there is the daemon and all commands.
const programName = "trellis"

// isProgram reports whether a word is the name of a program that this one is.
func isProgram(word string) bool {
	_, link := links[word]
	return link || daemonOnly(word) || word == programName
}

// asksForHelp reports whether all that the arguments ask for is how the program is
// used.
func asksForHelp(args []string) bool {
	line, err := config.ParseFlags(args)
	return err == nil && line.Help && (args[0] != "help" || len(args) == 1)
}

// completing is the last argument that completion scripts give.
const completing = "--generate-shell-completion"

// route returns the words of the command that the program is to be; found is false
// for the daemon.
func route(name string, args []string) (command []string, found bool) {
	if words, ok := links[name]; ok {
		return append(words, args...), true
	}
	if daemonOnly(name) || len(args) == 0 {
		return nil, false
	}
	if !strings.HasPrefix(args[0], "-") || args[len(args)-1] == completing {
		return args, true
	}
	return nil, false
}
