package plugin

import (
	"context"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/deployment"
	"github.com/trellismq/trellis/cmd/daemon"
)

// Command returns the command plugin and its subcommands.
func Command(drivers daemon.Drivers) *cli.Command {
	build := func(ctx context.Context, folder string, output io.Writer) (deployment.Project, error) {
		return buildToDeploy(ctx, drivers, folder, output)
	}
	plugin := &cli.Command{
		Name:  "plugin",
		Usage: "create, build, test, inspect, deploy, serve and reload plugins",
		Commands: append([]*cli.Command{
			newCommand(), buildCommand(drivers), testCommand(drivers), inspectCommand(drivers), verifyCommand(drivers),
			listCommand(drivers), explainCommand(), statusCommand(), reloadCommand(), quarantineCommand(),
			serveCommand(drivers),
			logsCommand(), tapCommand(),
		}, deployment.Commands(drivers, build)...),
	}
	for _, sub := range plugin.Commands {
		sub.Before = warnOfRepeatedFlags
	}
	return plugin
}

// warnOfRepeatedFlags names the flags whose earlier values are overridden. That is no error, because a script may
// append a flag to its defaults.
func warnOfRepeatedFlags(ctx context.Context, cmd *cli.Command) (context.Context, error) {
	type valueFlag interface {
		TakesValue() bool
		IsMultiValueFlag() bool
		Count() int
	}
	for _, flag := range cmd.Flags {
		f, ok := flag.(valueFlag)
		if ok && f.TakesValue() && !f.IsMultiValueFlag() && f.Count() > 1 {
			const warning = "warning: the flag %q is given %d times, and only its last value counts\n"
			fmt.Fprintf(cmd.Root().ErrWriter, warning, flag.Names()[0], f.Count())
		}
	}
	return ctx, nil
}
