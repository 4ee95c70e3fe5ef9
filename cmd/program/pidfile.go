package program

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/server/node"
)

const pidFileMode fs.FileMode = 0o600

const maxPIDFileSize = 64

// pidFileComponent writes the process id to the configured file, replacing its contents. A reload that changes the
// path writes the new file and leaves the old one. A start that fails puts the old contents back, because it has often
// failed on the ports of the server that they name.
func pidFileComponent(log node.Logger) module.Component {
	var replaced *replacedPID // nil once the server is ready
	return module.Component{
		Name: "pid file",
		Start: func(_ context.Context, o *config.Options) error {
			f, err := openPIDFile(o.Files.PID)
			if err == nil {
				replaced = readReplacedPID(o.Files.PID)
				err = f.fill()
			}
			if err != nil {
				return fmt.Errorf("Could not write pidfile: %w", err)
			}
			return nil
		},
		Ready: func(*config.Options) { replaced = nil },
		Stop: func(context.Context) {
			if err := replaced.restore(); err != nil {
				log.Errorf("Could not restore pidfile: %v", err)
			}
		},
		Prepare: func(_ context.Context, old, next *config.Options) (config.Change, error) {
			if next.Files.PID == old.Files.PID {
				return nil, nil
			}
			f, err := openPIDFile(next.Files.PID)
			if err != nil {
				return nil, fmt.Errorf("Could not write pidfile: %w", err)
			}
			return pidFileChange{log, f}, nil
		},
	}
}

// replacedPID is what a pid file held before the start.
type replacedPID struct {
	path     string
	contents []byte
}

// readReplacedPID returns nil if there is nothing to put back.
func readReplacedPID(path string) *replacedPID {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // reading a terminal would block
		return nil
	}
	contents, err := textfile.ReadRaw(path, maxPIDFileSize)
	if err != nil || len(contents) == 0 {
		return nil
	}
	return &replacedPID{path, contents}
}

// restore puts the contents back, unless another server has written the file meanwhile. r may be nil.
func (r *replacedPID) restore() error {
	if r == nil {
		return nil
	}
	current, err := textfile.ReadRaw(r.path, maxPIDFileSize)
	if err != nil || string(current) != strconv.Itoa(os.Getpid()) {
		return err
	}
	return os.WriteFile(r.path, r.contents, pidFileMode)
}

// pidFile is a file that is about to receive the process id.
type pidFile struct {
	file  *os.File // nil if none is configured
	fresh bool     // it did not exist before
}

// openPIDFile opens or creates a file without changing its contents. An empty path opens nothing.
func openPIDFile(path string) (*pidFile, error) {
	if path == "" {
		return &pidFile{}, nil
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, pidFileMode)
	fresh := err == nil
	if errors.Is(err, fs.ErrExist) {
		file, err = os.OpenFile(path, os.O_CREATE|os.O_WRONLY, pidFileMode)
	}
	return &pidFile{file, fresh}, err
}

// fill writes the process id in decimal, without a line end, and closes the file.
func (f *pidFile) fill() error {
	if f.file == nil {
		return nil
	}
	err := f.file.Truncate(0)
	if err == nil {
		_, err = f.file.WriteString(strconv.Itoa(os.Getpid()))
	}
	return errors.Join(err, f.file.Close())
}

// discard closes the file, and removes it if it is new.
func (f *pidFile) discard() error {
	if f.file == nil {
		return nil
	}
	err := f.file.Close()
	if f.fresh {
		err = errors.Join(err, os.Remove(f.file.Name()))
	}
	return err
}

// pidFileChange is a file ready to receive the process id.
type pidFileChange struct {
	log  node.Logger
	file *pidFile
}

// Commit implements config.Change.
func (c pidFileChange) Commit() {
	if err := c.file.fill(); err != nil {
		c.log.Errorf("Could not write pidfile: %v", err)
	}
}

// Abort implements config.Change.
func (c pidFileChange) Abort() {
	if err := c.file.discard(); err != nil {
		c.log.Errorf("Error cleaning up a pidfile that is not needed: %v", err)
	}
}
