package program

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/node"
)

// exitInterrupted is what shells report of a program that Ctrl-C has ended.
const exitInterrupted = 130

// commandsOf returns the commands of a program with these modules.
func commandsOf(modules node.Modules, stdout io.Writer) []module.Command {
	version := module.Command{
		Name: "version", Usage: "show the program and protocol versions, and the modules",
		Run: func(_ context.Context, args []string) error {
			if slices.Equal(args, []string{"--stored-format"}) {
				_, err := fmt.Fprintln(stdout, buildinfo.StoredFormat)
				return err
			}
			if len(args) > 0 {
				return fmt.Errorf("unexpected argument %q; version takes only --stored-format", args[0])
			}
			printVersion(stdout, name, buildinfo.Current())
			_, err := io.WriteString(stdout, modules.VersionLine())
			return err
		},
	}
	return append(modules.Commands(), version)
}

// runCommand runs the command that the arguments name, if they name one, and returns its exit code.
func runCommand(args []string, list []module.Module) (code int, found bool) {
	p := Process{Program: args[0], Stdout: os.Stdout, Stderr: os.Stderr}
	if len(args) < 2 || strings.HasPrefix(args[1], "-") || args[1] == "help" || p.replacesAnother() {
		return 0, false
	}
	modules, err := node.NewModules(list...)
	if err != nil {
		return p.fail(err), true
	}
	commands := commandsOf(modules, p.Stdout)
	i := slices.IndexFunc(commands, func(c module.Command) bool { return c.Name == args[1] })
	if i < 0 {
		fmt.Fprintf(p.Stderr, "%s: unrecognized command: %q\n", name, args[1])
		fmt.Fprintln(p.Stderr, "A server starts with flags, such as -c FILE. The full program has more commands.")
		printCommands(p.Stderr, commands)
		return exitFailed, true // as nats-server answers a word that it does not know
	}
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	switch err := commands[i].Run(ctx, args[2:]); {
	case err == nil:
		return exitOK, true
	case ctx.Err() != nil:
		fmt.Fprintf(p.Stderr, "%s: interrupted\n", name)
		return exitInterrupted, true
	default:
		return p.fail(err), true
	}
}

// replacesAnother reports whether the program was started under the name of a server that has no commands.
func (p Process) replacesAnother() bool {
	return p.streaming() || strings.TrimSuffix(filepath.Base(p.Program), ".exe") == "nats-server"
}

func printCommands(w io.Writer, commands []module.Command) {
	fmt.Fprint(w, "\nCommands:\n")
	for _, c := range commands {
		fmt.Fprintf(w, "    %-33s %s.\n", c.Name, c.Usage)
	}
}
