package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"text/tabwriter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/internal/observe"
)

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
			if cmd.Bool("all") && cmd.Args().Len() == 1 {
				return reloadEverywhere(ctx, cmd)
			}
			return askAbout(ctx, cmd, observe.ReloadVerb, nil)
		},
	}
}

// reloadEverywhere fails unless every server has reloaded the plugin.
func reloadEverywhere(ctx context.Context, cmd *cli.Command) error {
	var response observe.Response
	request := observe.Request{Scope: observe.Cluster, Name: cmd.Args().First()}
	if err := connect.Ask(ctx, cmd, observe.ReloadVerb, request, &response); err != nil {
		return err
	}
	if len(response.Servers) == 0 {
		return errors.New("the server has an older version, which has reloaded the plugin only on itself")
	}
	table, failed := tabwriter.NewWriter(cmd.Root().Writer, 0, 0, 2, ' ', 0), 0
	fmt.Fprintln(table, "SERVER\tRESULT")
	for _, s := range response.Servers {
		result := "reloaded"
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

func quarantineCommand() *cli.Command {
	return &cli.Command{
		Name:      "quarantine",
		Usage:     "show the last messages on which a transform failed",
		ArgsUsage: "NAME",
		Description: `Each is a line of JSON with the reason, the oldest first; header and payload are in base64. ` +
			connect.ServerHelp + `

   trellis plugin quarantine -c server.conf redact`,
		Flags: connect.ServerFlags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			var kept []json.RawMessage
			err := askAbout(ctx, cmd, "PLUGIN.QUARANTINE", &kept)
			for _, m := range kept {
				fmt.Fprintf(cmd.Root().Writer, "%s\n", m)
			}
			return err
		},
	}
}

// askAbout is connect.Ask about the plugin that the argument names.
func askAbout(ctx context.Context, cmd *cli.Command, verb string, data any) error {
	if cmd.Args().Len() != 1 {
		return usage.Errorf("a plugin name is required")
	}
	return connect.Ask(ctx, cmd, verb, map[string]string{"name": cmd.Args().First()}, data)
}
