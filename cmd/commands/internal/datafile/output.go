package datafile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/plugins/streams/headroom"
)

// Output is a file or a pipe that is being written. A file leaves a server its room on the disk.
type Output struct {
	to    io.Writer
	guard *headroom.Guard
}

// Expect fails if about size bytes will not fit.
func (o *Output) Expect(size uint64) error { return adviseOnSpace(o.guard.Check(int64(size))) }

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	if err := o.guard.Admit(len(p)); err != nil {
		return 0, adviseOnSpace(err)
	}
	return o.to.Write(p)
}

func adviseOnSpace(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w.\nDelete older files there, or write to another disk or into a pipe", err)
}

// WriteFile creates a file that gets its name only when it is complete and synced. disks may be nil.
func WriteFile(name string, disks headroom.Disks, write func(*Output) error) error {
	var file *os.File
	out := new(Output)
	err := stopped.AsInvoker(func() (err error) {
		switch info, err := os.Lstat(name); {
		case err != nil:
		case info.Mode().IsRegular() || info.IsDir():
			return usage.Errorf("%s exists already", name)
		default:
			return usage.Errorf("%s exists already; --out - writes to standard output", name)
		}
		file, err = os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".part-")
		if err == nil {
			out.to = file
			out.guard = disks.Guard(file.Name())
		}
		return err
	})
	if err != nil {
		return err
	}
	err = write(out)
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

// WriteStandard writes to standard output. It fails unless the reader of a pipe takes everything.
func WriteStandard(ctx context.Context, stdout io.Writer, disks headroom.Disks, write func(*Output) error) error {
	file, isFile := stdout.(*os.File)
	if !isFile {
		return write(&Output{to: stdout, guard: new(headroom.Guard)})
	}
	info, err := file.Stat()
	switch {
	case err != nil:
		return err
	case info.Mode().IsRegular():
		return writeRedirected(file, info.Size(), disks, write)
	}
	// By default that signal would end the process, with its stores open.
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	defer signal.Stop(brokenPipe)
	if err := write(&Output{to: &pipeWriter{ctx: ctx, pipe: file}, guard: new(headroom.Guard)}); err != nil {
		return err
	}
	if info.Mode()&os.ModeNamedPipe == 0 {
		return nil
	}
	return explainPipe(awaitReader(ctx, file))
}

// writeRedirected writes to a file that a shell has opened. After a failure it cuts that back to its size.
func writeRedirected(file *os.File, size int64, disks headroom.Disks, write func(*Output) error) error {
	out := &Output{to: file}
	err := stopped.AsInvoker(func() error {
		out.guard = disks.Guard(file.Name())
		return nil
	})
	if err == nil {
		err = write(out)
	}
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		return nil
	}
	_, seekErr := file.Seek(size, io.SeekStart)
	return errors.Join(err, cmp.Or(file.Truncate(size), seekErr))
}

// pipeWriter fails once its context has ended, even while it waits.
type pipeWriter struct {
	ctx    context.Context
	pipe   io.Writer
	buffer []byte // a write that is abandoned keeps it
}

func (w *pipeWriter) Write(p []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	w.buffer = append(w.buffer[:0], p...)
	done := make(chan error, 1)
	go func() {
		_, err := w.pipe.Write(w.buffer)
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			return 0, explainPipe(err)
		}
		return len(p), nil
	case <-w.ctx.Done():
		return 0, w.ctx.Err()
	}
}

func explainPipe(err error) error {
	if errors.Is(err, syscall.EPIPE) {
		return fmt.Errorf("the program that reads standard output has not taken all of it: %w", syscall.EPIPE)
	}
	return err
}
