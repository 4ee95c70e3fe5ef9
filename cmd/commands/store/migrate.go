package store

import (
	"context"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

func migrateCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "migrate",
		Usage: "copy everything from one store to another",
		Description: `The source is not changed, and the target may hold other logs. Run the command again to resume an interrupted migration. At the end both sides are compared, their digests are printed, and the server switches to the copies. An older copy in the target is replaced; a different log that is in use there is refused.

   trellis store migrate -c server.conf --from main --to archive`,
		Flags: []cli.Flag{
			configFlag(),
			&cli.StringFlag{Name: "from", Required: true, Usage: "`NAME` of the store to copy"},
			&cli.StringFlag{Name: "to", Required: true, Usage: "`NAME` of the store to write to"},
		},
		Action: action(drivers, func(ctx context.Context, cmd *cli.Command, s *shelf) error {
			if cmd.String("from") == cmd.String("to") {
				return usage.Errorf("a store cannot be copied to itself")
			}
			from, err := s.source(ctx, cmd.String("from"))
			if err != nil {
				return err
			}
			to, err := s.target(ctx, cmd.String("to"))
			if err != nil {
				return err
			}
			source, _ := from.Session()
			progress := newBar(cmd.Root().ErrWriter)
			defer progress.end()
			used := func(log storage.LogID) bool {
				where, _ := s.catalogue.Where(log)
				return where == to.store.Name()
			}
			report, err := transfer.Migrate(ctx, source, to.Target, used, progress.show)
			if err != nil {
				return err
			}
			progress.end()
			tell(cmd, "copied", report)
			return s.placed(to.store, report)
		}),
	}
}
