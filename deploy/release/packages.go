package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"
)

const nfpmModFile = "deploy/release/nfpm.mod"

// linuxPackage builds a deb or rpm package from the files of the Linux archive.
func (r *release) linuxPackage(ctx context.Context, name, packager, goarch string, archived contents) error {
	files := maps.Clone(archived)
	if err := files.add(checkout(), "", "deploy/package"); err != nil {
		return err
	}
	pages, err := documentation(checkout())
	if err != nil {
		return err
	}
	for path, page := range pages {
		files["doc/"+path] = page
	}
	// A manual installation puts the program in /usr/local/bin, where a package must not write.
	for _, path := range []string{"systemd/trellis.service", "systemd/from-nats-server.conf", "logrotate/trellis"} {
		files[path] = file{data: bytes.ReplaceAll(files[path].data, []byte("/usr/local/bin/"), []byte("/usr/bin/"))}
	}
	stage := filepath.Join(r.work, "stage")
	defer os.RemoveAll(stage)
	if err := writeStage(stage, files, r.time); err != nil {
		return err
	}
	nfpm, err := output(goCommand(ctx, runtime.GOOS, runtime.GOARCH, "tool", "-modfile="+nfpmModFile, "-n", "nfpm"))
	if err != nil {
		return err
	}
	name += "." + packager
	cmd := exec.CommandContext(ctx, nfpm, "package", "--packager", packager, "--target", filepath.Join(r.work, name))
	cmd.Dir = stage
	cmd.Env = append(os.Environ(), "PACKAGE_ARCH="+goarch, "PACKAGE_VERSION="+r.version, "TZ=UTC",
		fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix()))
	if _, err := output(cmd); err != nil {
		return err
	}
	r.built = append(r.built, name)
	return nil
}

// writeStage writes files into a folder, with modes and times that do not depend on the umask or the clock.
func writeStage(folder string, files contents, modified time.Time) error {
	modes := map[string]fs.FileMode{}
	for name, f := range files {
		path := filepath.Join(folder, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, f.data, f.mode()); err != nil {
			return err
		}
		modes[path] = f.mode()
		for parent := filepath.Dir(path); parent != folder; parent = filepath.Dir(parent) {
			modes[parent] = 0o755
		}
	}
	for path, mode := range modes {
		if err := os.Chmod(path, mode); err != nil {
			return err
		}
		if err := os.Chtimes(path, modified, modified); err != nil {
			return err
		}
	}
	return nil
}
