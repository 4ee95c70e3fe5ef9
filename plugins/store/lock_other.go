//go:build !linux

package store

import "os"

// lockIdentity returns a text that is the same only for the same file on a machine of the same name, or "".
func lockIdentity(path string) string {
	machine, err := os.Hostname()
	if err != nil {
		return ""
	}
	return machine + " " + absolute(path)
}
