//go:build !linux

package sso

import "os/exec"

func endWithParent(*exec.Cmd) {}
