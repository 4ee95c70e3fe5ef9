//go:build !linux

package ntf

import "os/exec"

// adopt does nothing here: a test that ends without saying so leaves the program running.
func adopt(*exec.Cmd) {}
