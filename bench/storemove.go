package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// moveStore times `store migrate` on a stopped server and `store move` on a running one, each with a stream of its own
// that goes from a file store to SQLite. The peak memory is that of the running server, its filling included.
func (m *migration) moveStore(messages, size int) (reference, moving time.Duration, err error) {
	reference, err = m.timeStoreCommand("migrate", messages, size)
	if err != nil {
		return 0, 0, err
	}
	moving, err = m.timeStoreCommand("move", messages, size)
	return reference, moving, err
}

func (m *migration) timeStoreCommand(verb string, messages, size int) (time.Duration, error) {
	dir, err := os.MkdirTemp(m.dir, verb)
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // what is left goes with the folder of the run
	stores := fmt.Appendf(nil, "admin_socket: %q\nstorage {\n default: lite\n main { driver: file, dir: %q }\n"+
		" lite { driver: sqlite, file: %q }\n}\n",
		filepath.Join(dir, "s"), filepath.Join(dir, "main"), filepath.Join(dir, "lite.db"))
	m.from, err = openSite(m.ctx, program{name: trellisName, path: m.trellis, more: stores}, "", m.dir)
	if err != nil {
		return 0, err
	}
	defer m.from.close()
	if err := m.fill(messages, size, `,"metadata":{"trellis.store":"main"}`); err != nil {
		return 0, err
	}
	server := m.from.server
	config := server.argv[len(server.argv)-1]
	if verb == "migrate" {
		server.end(syscall.SIGTERM)
	}
	syscall.Sync()
	began := time.Now()
	_, _, err = m.command(m.trellis, "store", verb, "-c", config, "--from", "main", "--to", "lite")
	took := time.Since(began)
	if err != nil || verb == "migrate" {
		return took, err
	}
	peak, err := parseKibibytes(procField(fmt.Sprintf("/proc/%d/status", server.pid), "VmHWM"))
	m.peakMemory = peak
	return took, errors.Join(err, m.from.api("STREAM.INFO.DATA", "", fmt.Sprintf(`"messages":%d,`, messages)))
}
