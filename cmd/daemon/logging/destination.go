package logging

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/trellismq/trellis/core/config"
)

// destination is an output of the log. Only the writer uses it.
type destination interface {
	// add buffers an entry for the next flush, formatted by f or in the destination's own format. It must not retain
	// the entry's text.
	add(e entry, f formatter)
	// flush writes the buffered entries. After an error it keeps the unwritten ones for the next call.
	flush() error
	// reopen reopens a file that may have been renamed. After an error the old file stays in use. Other destinations
	// return errNoFile.
	reopen() error
	// close discards unwritten entries.
	close() error
}

// errNoFile means that the destination is not a file, and cannot be reopened.
var errNoFile = errors.New("not a file")

// target identifies a destination. Only the fields of its kind are set.
type target struct {
	file      string
	sizeLimit int64
	maxFiles  int64
	remote    string
	local     bool
}

// targetOf returns the first configured destination.
func targetOf(o *config.Logging) target {
	switch {
	case o.File != "":
		return target{file: o.File, sizeLimit: o.SizeLimit, maxFiles: o.MaxFiles}
	case o.RemoteSyslog != "":
		return target{remote: o.RemoteSyslog}
	}
	return target{local: o.Syslog}
}

// open opens the destination. Nothing is written to it yet.
func (at target) open(p Process) (destination, error) {
	switch {
	case at.file != "":
		return openFile(at.file, at.sizeLimit, int(at.maxFiles))
	case at.remote != "":
		return dialRemoteSyslog(at.remote, p)
	case at.local:
		return openSystemLog(p)
	}
	return &stream{out: p.Stderr}, nil
}

// coloured reports whether the target is a terminal.
func (at target) coloured(p Process) bool { return at == target{} && isTerminal(p.Stderr) }

// isTerminal reports whether w is a character device.
func isTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&fs.ModeCharDevice != 0
}
