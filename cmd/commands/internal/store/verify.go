package store

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// errDamaged is returned after the damage has been printed.
var errDamaged = errors.New("the store is damaged")

func verifyCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "verify",
		Usage: "verify all checksums of a store",
		Description: `Prints a line for each damaged or truncated item. The exit code is 0 only if there is none.

   trellis store verify -c server.conf --store main`,
		Flags: []cli.Flag{configFlag(), hereFlag(), storeFlag()},
		Action: action(drivers, reads, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
			if err := s.checkDefaultStore(ctx, cmd); err != nil {
				return err
			}
			opened, err := s.store(ctx, cmd.String("store"))
			if err != nil {
				return err
			}
			s.announceChecked(cmd, opened.Name())
			found, err := examine(ctx, opened, newBar(cmd.Root().ErrWriter))
			if err != nil {
				return err
			}
			printFindings(cmd.Root().Writer, found)
			if found.Damaged() {
				return errDamaged
			}
			return opened.Finished(ctx)
		}),
	}
}

// examine is stopped.Examine with a progress bar.
func examine(ctx context.Context, s *store.Store, progress *bar) (*stopped.Findings, error) {
	defer progress.end()
	return stopped.Examine(ctx, s, progress.show)
}

func printFindings(out io.Writer, f *stopped.Findings) {
	for i := range f.Damage {
		fmt.Fprintf(out, "%v\n", &storage.DamageError{Damage: f.Damage[i]})
	}
	for _, l := range f.Cuts {
		fmt.Fprintf(out, "log %v was cut off after %d (%d bytes); acknowledged records may be lost\n",
			l.ID, l.Cut.After, l.Cut.Bytes)
	}
	fmt.Fprintf(out, "%s, %s, %s, %s: %d damaged, %d cut off\n",
		terminal.Counted(f.Logs, "log"), terminal.Counted(f.Records, "record"),
		size(f.Bytes), terminal.Counted(f.Documents, "document"), len(f.Damage), len(f.Cuts))
}
