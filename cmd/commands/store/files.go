package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/streams/serverbackup"
)

// This file opens what the command line names. That belongs to the command's user, who need not be the server's.

func openInput(name string) (file *os.File, err error) {
	err = stopped.AsInvoker(func() error {
		file, err = os.Open(name)
		return err
	})
	return file, err
}

func openArchive(file *os.File) (*serverbackup.Archive, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return serverbackup.Open(file, info.Size())
}

// partFor returns a file as it is, or one store's part of it if it is the backup of a whole server.
func partFor(file *os.File, name string) (io.ReadSeeker, error) {
	if !serverbackup.Is(file) {
		return file, nil
	}
	archive, err := openArchive(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	if part := archive.Reader(name); part != nil {
		return part, nil
	}
	return nil, fmt.Errorf("%s has no store %q, only %v", file.Name(), name, archive.Parts)
}

// writeAtomically creates a file that gets its name only when it is complete and synced.
func writeAtomically(name string, write func(*os.File) error) error {
	var file *os.File
	err := stopped.AsInvoker(func() (err error) {
		if _, err := os.Lstat(name); err == nil {
			return usage.Errorf("%s exists already", name)
		}
		file, err = os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".part-")
		return err
	})
	if err != nil {
		return err
	}
	err = write(file)
	err = errors.Join(err, file.Sync(), file.Close())
	return stopped.AsInvoker(func() error {
		if err == nil {
			err = fsync.Rename(file.Name(), name)
		}
		if err != nil {
			return errors.Join(err, os.Remove(file.Name()))
		}
		return nil
	})
}

func isFolder(name string) bool {
	var info fs.FileInfo
	err := stopped.AsInvoker(func() (err error) {
		info, err = os.Stat(name)
		return err
	})
	return err == nil && info.IsDir()
}
