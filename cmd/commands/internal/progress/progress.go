package progress

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/internal/base/printable"
)

const (
	firstDelay = 2 * time.Second
	interval   = 30 * time.Second
)

// Start prints what a step is doing after two seconds, and then at intervals. The step writes its own messages to log.
// Call stop once; nothing is printed after it has returned.
func Start(w io.Writer, doing string) (log io.Writer, stop func()) {
	// A file is safe for concurrent use, and a compiler that inherits it can tell whether it is a terminal.
	if _, isFile := w.(*os.File); !isFile {
		w = &lockedWriter{w: w}
	}
	began := time.Now()
	stopped := make(chan struct{})
	var printer sync.WaitGroup
	printer.Go(func() {
		for delay := firstDelay; ; delay = interval {
			select {
			case <-stopped:
				return
			case <-time.After(delay):
				fmt.Fprintf(w, "%s... (%v)\n", printable.Line(doing), time.Since(began).Round(time.Second))
			}
		}
	})
	return w, func() {
		close(stopped)
		printer.Wait()
	}
}

// StartFor is Start on the standard error of a command, if that is [Wanted].
func StartFor(cmd *cli.Command, doing string) (stop func()) {
	if !Wanted(cmd) {
		return func() {}
	}
	cmd.Root().ErrWriter, stop = Start(cmd.Root().ErrWriter, doing)
	return stop
}

// Wanted reports whether a command may print progress. A script that asks for JSON may read both streams as one.
func Wanted(cmd *cli.Command) bool { return !cmd.Bool("json") || terminal.Is(cmd.Root().ErrWriter) }

type lockedWriter struct {
	mu sync.Mutex // guards w
	w  io.Writer
}

func (l *lockedWriter) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(text)
}
