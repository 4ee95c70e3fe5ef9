package plugin

import (
	"context"
	"fmt"
	"text/tabwriter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/internal/running"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/host/observe"
)

const nameRequired = "a plugin name is required"

func reloadCommand() *cli.Command {
	return &cli.Command{
		Name:      "reload",
		Usage:     "reload a plugin of a running server from its file",
		ArgsUsage: "NAME",
		Description: `Starts the new plugin beside the old one and switches over when it is ready; clients stay ` +
			`connected. If it fails to start, the old one stays. NAME is as in "trellis plugin status"; the ` +
			`contract prefix is optional. ` + connect.ServerHelp + `

   trellis plugin reload -c server.conf redact`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "all", Usage: "reload it on every server of the cluster, and print each result"},
		}, connect.ServerFlags()...),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Len() != 1 {
				return usage.Errorf(nameRequired)
			}
			defer progress.StartFor(cmd, "waiting until the new plugin is ready")()
			if cmd.Bool("all") {
				return reloadEverywhere(ctx, cmd)
			}
			response, err := observe.Reload.Ask(ctx, running.Server(cmd), observe.Request{Name: cmd.Args().First()})
			for _, s := range response.Servers {
				fmt.Fprintln(cmd.Root().ErrWriter, "warning:", observe.Text(s.Warning))
			}
			return err
		},
	}
}

// reloadEverywhere fails unless every server has reloaded the plugin.
func reloadEverywhere(ctx context.Context, cmd *cli.Command) error {
	request := observe.Request{Scope: observe.Cluster, Name: cmd.Args().First()}
	response, err := observe.Reload.Ask(ctx, running.Server(cmd), request)
	if err != nil {
		return err
	}
	table, failed := tabwriter.NewWriter(cmd.Root().Writer, 0, 0, 2, ' ', 0), 0
	fmt.Fprintln(table, "SERVER\tRESULT")
	for _, s := range response.Servers {
		result := "reloaded"
		if s.Warning != "" {
			result += "; " + observe.Text(s.Warning)
		}
		if s.Error != "" {
			result = "failed: " + observe.Text(s.Error)
			failed++
		}
		fmt.Fprintf(table, "%s\t%s\n", observe.Text(s.Server), result)
	}
	if err := table.Flush(); err != nil || failed == 0 {
		return err
	}
	return fmt.Errorf("the reload has failed on %d of %d servers", failed, len(response.Servers))
}
