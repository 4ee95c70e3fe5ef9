//go:build unix

package admin

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

const errRefused = syscall.ECONNREFUSED

// sharedParents hold a folder for each user. They ignore TMPDIR, which differs between a service and a shell.
var sharedParents = []string{"/tmp", "/var/tmp", "/dev/shm"}

func userFolder(parent string, uid int) string {
	return filepath.Join(parent, "trellis-admin-"+strconv.Itoa(uid))
}

// serverFolders returns the places for a default socket, the best first.
func serverFolders() (folders []string) {
	// A unit of systemd may have a /tmp of its own, but all see its runtime directory.
	if dir, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":"); filepath.Dir(dir) == "/run" {
		folders = append(folders, userFolder(dir, os.Geteuid()))
	}
	for _, parent := range sharedParents {
		folders = append(folders, userFolder(parent, os.Geteuid()))
	}
	return folders
}

// clientFolders returns the private folders whose sockets a command may trust. Those are its user's. Root also trusts
// the owner of the configuration file, and the user to whom it has given a runtime directory named trellis*.
func clientFolders(file string) (folders []string) {
	runtimeDirs, _ := filepath.Glob("/run/*") // the pattern is valid
	for _, parent := range append(runtimeDirs, sharedParents...) {
		trusted := map[int]bool{os.Geteuid(): true}
		trustOwner := func(path string) {
			if info, err := os.Stat(path); err == nil && os.Geteuid() == 0 {
				trusted[ownerOf(info)] = true
			}
		}
		trustOwner(file)
		if strings.HasPrefix(parent, "/run/trellis") {
			trustOwner(parent)
		}
		for uid := range trusted {
			if folder := userFolder(parent, uid); checkPrivate(folder, uid) == nil {
				folders = append(folders, folder)
			}
		}
	}
	return folders
}

// checkPrivate fails unless a path is a folder, not a link to one, that only the given user can enter.
func checkPrivate(folder string, uid int) error {
	info, err := os.Lstat(folder)
	switch {
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a folder", folder)
	case ownerOf(info) != uid:
		return fmt.Errorf("%s belongs to user %d", folder, ownerOf(info))
	case info.Mode().Perm()&0o077 != 0:
		return fmt.Errorf("%s is open to other users", folder)
	}
	return nil
}

func ownerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }
