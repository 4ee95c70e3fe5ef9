package plugin

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/deployment"
	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/sdk/artefact"
)

func verifyCommand(drivers daemon.Drivers) *cli.Command {
	grantsFlag, readGrants := deployment.GrantsFlag(drivers)
	return &cli.Command{
		Name:      "verify",
		Usage:     "check that this broker can load a plugin",
		ArgsUsage: "FILE...",
		Description: `Loads each program or module as the broker would, which briefly runs a program. --sum ` +
			`compares the checksum, which the option sha256 can pin in the configuration.
A module that needs more than --grants gives it is refused.

   trellis plugin verify geo.wasm --grants log --sum sha256:61b8...`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "sum", OnlyOnce: true, Usage: "`CHECKSUM` that the file must have"}, grantsFlag,
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			files := cmd.Args().Slice()
			if len(files) == 0 || len(files) > 1 && cmd.IsSet("sum") {
				return usage.Errorf("a program or module is required, and exactly one with --sum")
			}
			grants, err := readGrants(cmd)
			if err != nil {
				return err
			}
			settings, err := withGrants(nil, grants)
			if err != nil {
				return err
			}
			defer progress.StartFor(cmd, "loading "+strings.Join(files, ", "))()
			for _, file := range files {
				if err := verify(ctx, cmd, drivers, file, settings); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// verify loads one file. settings are those of its runtime, or nil.
func verify(ctx context.Context, cmd *cli.Command, drivers daemon.Drivers, file string, settings []byte) error {
	h, err := openPluginFile(drivers, file, settings, slog.New(slog.NewTextHandler(cmd.Root().ErrWriter, nil)))
	if err != nil {
		return err
	}
	if cmd.IsSet("sum") {
		h.Sum, err = artefact.ParseSum(strings.TrimPrefix(cmd.String("sum"), api.DigestPrefix))
		if err != nil {
			return err
		}
	}
	if err := h.checkGrants(""); err != nil {
		return err
	}
	p, err := h.load(ctx)
	if err != nil {
		return err
	}
	if p.Manifest.Transform == nil && p.Manifest.Auth == nil && p.Manifest.Storage == nil {
		return fmt.Errorf("%s serves no contract", file)
	}
	sum, err := h.Digest()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.Root().Writer, "%s  %s: can be used\n", sum, file)
	return err
}
