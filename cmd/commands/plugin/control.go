package plugin

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/usage"
)

func reloadCommand() *cli.Command {
	return &cli.Command{
		Name:      "reload",
		Usage:     "reload a plugin of a running server from its file",
		ArgsUsage: "NAME",
		Description: `Starts the new plugin beside the old one and switches over when it is ready; clients stay connected. If it fails to start, the old one stays. NAME is as in "trellis plugin status"; the contract prefix is optional. ` + connect.ServerHelp + `

   trellis plugin reload -c server.conf redact`,
		Flags: connect.ServerFlags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			return askAbout(ctx, cmd, "PLUGIN.RELOAD", nil)
		},
	}
}

func quarantineCommand() *cli.Command {
	return &cli.Command{
		Name:      "quarantine",
		Usage:     "show the last messages on which a transform failed",
		ArgsUsage: "NAME",
		Description: `Each is a line of JSON with the reason, the oldest first; header and payload are in base64. ` + connect.ServerHelp + `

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
