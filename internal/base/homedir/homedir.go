package homedir

import (
	"os"
	"path/filepath"
	"strings"
)

// Expand replaces variables, and then a leading "~", as nats.go does in the path of a credentials file. If the user has
// no home folder, the "~" stays, so that the error for the missing file shows it.
func Expand(path string) string {
	path = os.ExpandEnv(path)
	expanded, err := Replace(path, os.UserHomeDir)
	if err != nil {
		return path
	}
	return expanded
}

// Replace replaces a leading "~" with the folder that find returns.
func Replace(path string, find func() (string, error)) (string, error) {
	rest, inHome := strings.CutPrefix(path, "~")
	if !inHome {
		return path, nil
	}
	home, err := find()
	return filepath.Join(home, rest), err
}
