package store

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/plugins/streams/headroom"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

// This file opens what the command line names. That belongs to the command's user, who need not be the server's.

func openInput(name string) (file *os.File, err error) {
	err = stopped.AsInvoker(func() error {
		file, err = os.Open(name)
		return err
	})
	return file, err
}

// openTwice opens an input that a command on a stopped server reads more than once.
func (s *storeSet) openTwice(ctx context.Context, cmd *cli.Command, name string) (*datafile.Input, error) {
	in, err := datafile.Open(ctx, name, cmd.Root().Reader)
	if err != nil {
		return nil, err
	}
	if err := in.Keep(datafile.Place{Disks: s.disks()}); err != nil {
		in.Close()
		return nil, err
	}
	return in, nil
}

// verifyBackup reads a whole backup.
func verifyBackup(
	ctx context.Context, in *datafile.Input, keys transfer.Keys, progress *bar,
) (*serverbackup.Archive, error) {
	defer progress.end()
	in.Progress = progress.check
	from, err := in.Reader()
	if err != nil {
		return nil, err
	}
	return serverbackup.Scan(ctx, from, keys, nil)
}

// storeBackup is the verified backup of one store.
type storeBackup struct {
	*serverbackup.Store
	file io.ReaderAt
}

func (b storeBackup) content() io.ReadSeeker { return b.Reader(b.file) }

// verifyStoreBackup reads the backup of a store, or its part of the backup of a server. In a plain file, the other
// parts may be damaged. Their keys are never needed.
func (s *storeSet) verifyStoreBackup(
	ctx context.Context, in *datafile.Input, name string, progress *bar,
) (storeBackup, error) {
	if file := in.Plain(); file != nil && serverbackup.Is(file) {
		part, err := serverbackup.FindPart(file, file.Size(), name)
		if err != nil {
			return storeBackup{}, err
		}
		in = datafile.Section(part)
	}
	archive, err := verifyBackup(ctx, in, s.keys, progress)
	if locked, ok := errors.AsType[*serverbackup.LockedError](err); ok && !locked.Has(name) {
		archive = locked.Rest
	} else if err != nil {
		return storeBackup{}, err
	}
	part, err := archive.Find(name)
	return storeBackup{part, in.ReaderAt()}, err
}

// writeOut writes the file that --out names, or standard output.
func writeOut(ctx context.Context, cmd *cli.Command, disks headroom.Disks, write func(*datafile.Output) error) error {
	if name := cmd.String("out"); name != datafile.Standard {
		return datafile.WriteFile(name, disks, write)
	}
	return datafile.WriteStandard(ctx, cmd.Root().Writer, disks, write)
}

// reportWriter returns where a command with --out prints its results.
func reportWriter(cmd *cli.Command) io.Writer {
	if cmd.String("out") == datafile.Standard {
		return cmd.Root().ErrWriter
	}
	return cmd.Root().Writer
}

func isFolder(name string) bool {
	var info fs.FileInfo
	err := stopped.AsInvoker(func() (err error) {
		info, err = os.Stat(name)
		return err
	})
	return err == nil && info.IsDir() && name != datafile.Standard
}
