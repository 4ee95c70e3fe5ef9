//go:build !unix

package headroom

func sameDevice(_, _ string) bool { return false }
