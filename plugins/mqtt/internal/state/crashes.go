package state

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/storedir"
)

const (
	// crashFile lists a server's processes that have started MQTT and have not stopped it, one on each line.
	crashFile = "trellis.mqtt"
	// maxCrashes is how many earlier processes it keeps, for a server that crashes again before it has sent the wills.
	maxCrashes = 100
)

// crashLog tells a server's crashes from its normal stops, which can leave the same records in the stream.
type crashLog struct {
	path    string   // "" if the server has no folder
	crashed []string // earlier processes
	// isTemporary is set if the folder exists only for the file.
	isTemporary bool
}

// begin reads the file in a folder, and adds a process that is starting.
func (l *crashLog) begin(dir, process string) error {
	if err := fsync.MkdirAll(dir, 0o700); err != nil { // a server without JetStream has not created it
		return err
	}
	path := filepath.Join(dir, crashFile)
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	crashed := strings.Fields(string(content))
	l.crashed = crashed[max(len(crashed)-maxCrashes, 0):]
	l.path = path
	return l.write(append(slices.Clone(l.crashed), process))
}

// beginPrivately is begin for a server without a folder. It uses one in the temporary directory.
func (l *crashLog) beginPrivately(identity, process string) error {
	dir := storedir.Private("mqtt", identity)
	if err := fsync.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := admin.CheckPrivate(dir); err != nil {
		return err
	}
	l.isTemporary = true
	return l.begin(dir, process)
}

// end removes the running process from the file.
func (l *crashLog) end() error {
	switch {
	case l.path == "":
		return nil
	case l.isTemporary && len(l.crashed) == 0:
		return os.RemoveAll(filepath.Dir(l.path))
	}
	return l.write(l.crashed)
}

func (l *crashLog) write(processes []string) error {
	return fsync.WriteFile(l.path, []byte(strings.Join(processes, "\n")), 0o600)
}

func (l *crashLog) has(process string) bool { return slices.Contains(l.crashed, process) }
