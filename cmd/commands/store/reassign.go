package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/core/configured"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func reassignCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "reassign",
		Usage: "move the streams of one account into another, on a single server",
		Description: `Each stream keeps its store, its sequences and its consumers. It is copied first and then ` +
			`deleted, so its store needs room for it twice. Run the command again after an interruption.

   trellis store reassign -c server.conf --from '$G' --to SHOP`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), storeDirFlag(),
			&cli.StringFlag{Name: "from", Required: true, OnlyOnce: true, Usage: "`ACCOUNT` that has the streams"},
			&cli.StringFlag{Name: "to", Required: true, OnlyOnce: true, Usage: "`ACCOUNT` that gets them"},
			&cli.StringSliceFlag{Name: "stream", Usage: "move only the stream `NAME`; can be repeated"},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.String("from") == cmd.String("to") {
				return usage.Errorf("--from and --to name the same account")
			}
			err := action(drivers, changes, reassign)(ctx, cmd)
			if _, served := errors.AsType[*servedError](err); served {
				return fmt.Errorf("%w: stop it first", err)
			}
			return err
		},
	}
}

func reassign(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	from, to := cmd.String("from"), cmd.String("to")
	if configured.Replicated(s.options) {
		return errors.New("the server belongs to a cluster: while both accounts have JetStream, " +
			"use `nats account backup` in one and `nats account restore` in the other")
	}
	if !s.mayHaveAccount(to) {
		return s.notEnabled(to)
	}
	stored, err := s.storedStreams(ctx)
	if err != nil {
		return err
	}
	if len(stored[from]) == 0 {
		return fmt.Errorf("account %q has no streams%s", from, stored.otherAccounts())
	}
	chosen := stored[from]
	if cmd.IsSet("stream") {
		chosen = slices.Compact(slices.Sorted(slices.Values(cmd.StringSlice("stream"))))
	}
	progress := newBar(cmd.Root().ErrWriter)
	defer progress.end()
	moved := func(about *api.RestoreRequest) {
		progress.end()
		printStream(cmd, "moved", about)
	}
	r := jetstream.Reassignment{From: from, To: to, Streams: chosen, Progress: progress.stream, Moved: moved}
	if err := r.Run(ctx, s.options, engine.Options{Stores: daemon.Shelves(s), Log: s.log}); err != nil {
		return err
	}
	fmt.Fprintf(cmd.Root().Writer, "account %q now has these streams of account %q\n", to, from)
	left := slices.DeleteFunc(slices.Clone(stored[from]), func(name string) bool {
		return slices.Contains(chosen, name)
	})
	if len(left) > 0 {
		fmt.Fprintf(s.notes, "not moved: %s\n", printable.List(left))
	}
	return nil
}
