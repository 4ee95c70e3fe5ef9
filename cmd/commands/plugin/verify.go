package plugin

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/sdk/artefact"
)

func verifyCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "verify",
		Usage:     "check that this broker can load a plugin",
		ArgsUsage: "FILE...",
		Description: `Loads each program or module as the broker would, which briefly runs a program. --sum ` +
			`compares the checksum, which the option sha256 can pin in the configuration.

   trellis plugin verify geo.wasm --sum sha256:61b8...`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "sum", Usage: "`CHECKSUM` that the file must have"}},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			files := cmd.Args().Slice()
			if len(files) == 0 || len(files) > 1 && cmd.String("sum") != "" {
				return usage.Errorf("a program or module is required, and exactly one with --sum")
			}
			defer progress.StartFor(cmd, "loading "+strings.Join(files, ", "))()
			for _, file := range files {
				h, err := openPluginFile(drivers, file, nil, slog.New(slog.NewTextHandler(cmd.Root().ErrWriter, nil)))
				if err != nil {
					return err
				}
				if text := cmd.String("sum"); text != "" {
					h.Sum, err = artefact.ParseSum(text)
					if err != nil {
						return err
					}
				}
				p, err := h.load(ctx)
				if err != nil {
					return err
				}
				sum, err := h.Digest()
				if err != nil {
					return err
				}
				fmt.Fprintf(cmd.Root().Writer, "%s  %s: can be used\n", sum, file)
				if p.Manifest.Transform == nil && p.Manifest.Auth == nil && p.Manifest.Storage == nil {
					return fmt.Errorf("%s serves no contract", file)
				}
			}
			return nil
		},
	}
}
