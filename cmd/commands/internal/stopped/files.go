package stopped

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/statelock"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// Lock keeps servers and other commands out of a state directory for a short time, without rewriting its catalogue. A
// server that starts meanwhile waits.
func Lock(dir string) (unlock func(), err error) {
	if dir == "" {
		return func() {}, nil
	}
	return statelock.Examine(dir)
}

// Files are the entries of a directory that make up one store.
type Files struct {
	Dir   string // empty if the store is not in files
	Names []string
}

// FileStore returns the files of a file store.
func FileStore(dir string) Files {
	return Files{dir, []string{"checkpoint.1", "checkpoint.2", "journal", "segments"}}
}

// FilesOf returns the files of a file or SQLite store, which may be the local part of a tiered one.
func FilesOf(p *store.Planned) Files {
	type wrapper interface {
		Wrapped() (storage.Description, *option.Settings)
	}
	d, settings := p.Driver.Describe(), p.Settings
	if d.Options.Lookup("local") != nil {
		if inner, ok := settings.Value("local").(wrapper); ok {
			d, settings = inner.Wrapped()
		}
	}
	switch {
	case d.Name == "file" && d.Options.Lookup("dir") != nil:
		return FileStore(settings.String("dir"))
	case d.Name == "sqlite" && d.Options.Lookup("file") != nil:
		path := settings.String("file")
		name := filepath.Base(path)
		return Files{filepath.Dir(path), []string{name + "-wal", name + "-shm", name}}
	}
	return Files{}
}

// NewFolder creates a folder beside the files, whose name has a prefix and the time.
func (f Files) NewFolder(prefix string) (string, error) {
	return os.MkdirTemp(f.Dir, prefix+time.Now().UTC().Format("20060102T150405Z")+"-")
}

// Move moves those of the files that exist from one directory to another.
func (f Files) Move(from, to string) error {
	for _, name := range f.Names {
		err := os.Rename(filepath.Join(from, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return errors.Join(fsync.Dir(to), fsync.Dir(from))
}

// Copy durably copies those of the files that exist. It fails if none does.
func (f Files) Copy(from, to string) error {
	copied := 0
	for _, name := range f.Names {
		if _, err := os.Stat(filepath.Join(from, name)); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := CopyTree(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
		copied++
	}
	if copied == 0 {
		return fmt.Errorf("%s has none of the store's files, such as %s", from, f.Names[len(f.Names)-1])
	}
	return fsync.Dir(to)
}

// CopyTree copies and syncs a file, or a folder with its contents.
func CopyTree(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close() // it is only read
	info, err := source.Stat()
	if err != nil {
		return err
	}
	if !info.IsDir() {
		target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
		if err != nil {
			return err
		}
		_, err = io.Copy(target, source)
		return errors.Join(err, target.Sync(), target.Close())
	}
	names, err := source.Readdirnames(0)
	if err := errors.Join(err, os.Mkdir(to, 0o750)); err != nil {
		return err
	}
	for _, name := range names {
		if err := CopyTree(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return fsync.Dir(to)
}

// Run runs a command as a step of another.
func Run(ctx context.Context, step *cli.Command, out io.Writer, args ...string) error {
	detached, cancel := context.WithCancel(context.Background()) // the library finds the parent command in ctx
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	step.Writer = out
	step.ErrWriter = out
	step.ExitErrHandler = func(context.Context, *cli.Command, error) {}
	return step.Run(detached, append([]string{step.Name}, args...))
}
