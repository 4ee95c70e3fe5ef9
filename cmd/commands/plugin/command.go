package plugin

import (
	"context"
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
	return &cli.Command{
		Name:  "plugin",
		Usage: "create, build, test, inspect, deploy, serve and reload plugins",
		Commands: append([]*cli.Command{
			newCommand(), buildCommand(drivers), testCommand(drivers), inspectCommand(drivers), verifyCommand(drivers),
			listCommand(drivers), explainCommand(), statusCommand(), reloadCommand(), quarantineCommand(),
			serveCommand(drivers),
			logsCommand(), tapCommand(),
		}, deployment.Commands(drivers, build)...),
	}
}
