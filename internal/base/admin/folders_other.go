//go:build !unix

package admin

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

const errRefused = syscall.Errno(10061) // WSAECONNREFUSED

// serverFolders returns a folder in the user's profile.
func serverFolders() []string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return nil
	}
	return []string{filepath.Join(dir, "trellis")}
}

func clientFolders(string) []string { return serverFolders() }

// checkPrivate relies on the access rights of the profile, in which no other user can create or enter a folder.
func checkPrivate(folder string, _ int) error {
	info, err := os.Lstat(folder)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is not a folder", folder)
	}
	return err
}
