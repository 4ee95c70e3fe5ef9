//go:build !linux

package dbserver

import "os/exec"

// chownToServer does nothing, because the servers run as the same user as the tests.
func chownToServer(string) error { return nil }

// demote does nothing: the tests must run as a user that may run the servers.
func demote(*exec.Cmd) {}
