package migrate

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/plugins/migration/online"
)

func backCommand() *cli.Command {
	dryRun := &cli.BoolFlag{Name: "dry-run", Usage: "only list what will move; exit with 1 if something cannot"}
	return &cli.Command{
		Name: "back", Usage: "copy streams and consumers from Trellis to nats-server",
		Flags: slices.Concat([]cli.Flag{dryRun}, optionFlags(),
			connectionFlags("Old side (Trellis)", "New side (nats-server)")),
		Description: "Stop the applications first. Needs nats-server 2.15 or later. Changes nothing on Trellis, and " +
			"overwrites no stream but its own unfinished copies. If it is interrupted, run it again. " + accountsHelp +
			"\n\n   trellis migrate back --from nats://app:secret@trellis:4222 --to nats://app:secret@nats:4222",
		Action: func(ctx context.Context, cmd *cli.Command) error {
			return connected(cmd, func(pairs []online.Pair, options online.Options) error {
				return back(ctx, cmd, pairs, options)
			})
		},
	}
}

func back(ctx context.Context, cmd *cli.Command, pairs []online.Pair, options online.Options) error {
	b, err := online.NewBack(ctx, pairs, options)
	if err != nil {
		return err
	}
	timeout := options.Timeout
	if cmd.Bool("dry-run") && !cmd.IsSet("timeout") {
		timeout = planTimeout
	}
	p, err := b.Plan(ctx, timeout, cmd.Bool("dry-run"))
	if err != nil {
		return err
	}
	if err := printPlan(cmd.Root().Writer, p); err != nil {
		return err
	}
	if len(p.Problems) > 0 {
		return errBlocked
	}
	if cmd.Bool("dry-run") {
		_, err := fmt.Fprintln(cmd.Root().Writer, "Nothing was changed. Run it without --dry-run to copy.")
		return err
	}
	return b.Run(ctx)
}
