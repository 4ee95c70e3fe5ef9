package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

func putBackCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "put-back",
		Usage: "replace a damaged store with an intact copy of its files",
		Description: `For a file or SQLite store that is too damaged to be opened, or that was set aside. The ` +
			`streams that the server has stored since then are kept. The replaced files stay in a folder ` +
			`replaced-TIME, and the copy is only read.

   trellis store put-back -c server.conf --store main --from /snapshot/main`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), storeFlag(),
			&cli.StringFlag{Name: "from", Required: true, TakesFile: true, Usage: "`DIRECTORY` with the intact files"},
			&cli.BoolFlag{Name: "yes", Usage: "take a copy that lacks streams or messages"},
		},
		Action: action(drivers, changes, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
			p, err := s.planned(cmd.String("store"))
			if err != nil {
				return err
			}
			return s.putBack(ctx, cmd, p)
		}),
	}
}

func (s *storeSet) putBack(ctx context.Context, cmd *cli.Command, p *store.Planned) error {
	files := stopped.FilesOf(p)
	if files.Dir == "" {
		return fmt.Errorf("store %q is not in files: use `trellis store restore`", p.Name)
	}
	newer, err := s.source(ctx, p.Name)
	if _, damaged := errors.AsType[*storage.DamageError](err); err != nil && !damaged {
		return err
	}
	if newer != nil && newer.SetAside() == "" && len(s.catalogue.SetAside(p.Name)) == 0 {
		return fmt.Errorf("store %q can be opened, and was not set aside: there is nothing to put back, "+
			"and the messages of the copy were not taken", p.Name)
	}
	check := copyCheck{set: s, name: p.Name, out: cmd.Root().Writer, acceptsLoss: cmd.Bool("yes")}
	if newer != nil {
		check.present, err = messageLogsOf(ctx, newer)
		if err != nil {
			return err
		}
	}
	incoming, err := files.NewFolder("incoming-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(incoming) // it holds only a copy
	if err := files.Copy(cmd.String("from"), incoming); err != nil {
		return err
	}
	replaced, err := files.NewFolder("replaced-")
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.Root().Writer, "the present files go to %s\n", stopped.Absolute(replaced))
	if newer == nil {
		return s.swap(ctx, p, incoming, replaced, check)
	}
	backup := filepath.Join(replaced, "newer.backup")
	if err := s.backUpAndClose(ctx, newer, backup); err != nil {
		return err
	}
	if err := s.swap(ctx, p, incoming, replaced, check); err != nil {
		return err
	}
	file, err := openInput(backup)
	if err != nil {
		return err
	}
	defer file.Close()
	to, err := s.target(ctx, p.Name)
	if err == nil {
		err = s.restoreNewer(ctx, cmd, transfer.Unsealed(file, s.keys), to)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", backup, err)
	}
	return nil
}

func (s *storeSet) backUpAndClose(ctx context.Context, opened *store.Store, path string) error {
	session, _ := opened.Session()
	err := datafile.WriteFile(path, nil, func(file *datafile.Output) error {
		_, err := serverbackup.Sealing{}.Of(opened).Backup(ctx, session, file, nil)
		return err
	})
	return errors.Join(err, s.closeStore(ctx, opened))
}

// swap puts the incoming files in the place of a closed store. It undoes that if they cannot be opened, or fail the
// check.
func (s *storeSet) swap(ctx context.Context, p *store.Planned, incoming, replaced string, check copyCheck) error {
	files := stopped.FilesOf(p)
	if err := files.Move(files.Dir, replaced); err != nil {
		return errors.Join(err, files.Move(replaced, files.Dir))
	}
	var opened *store.Store
	err := files.Move(incoming, files.Dir)
	if err == nil {
		opened, err = p.Open(storage.RequireExisting(ctx), s.log)
	}
	if err != nil {
		err = fmt.Errorf("the copy cannot be opened, so the store stays as it was: %w", err)
	} else {
		err = check.run(ctx, opened)
		_, closing := opened.Close(ctx)
		err = errors.Join(err, closing)
	}
	if err != nil {
		return errors.Join(err, files.Move(files.Dir, incoming), files.Move(replaced, files.Dir))
	}
	return nil
}
