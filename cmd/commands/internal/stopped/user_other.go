//go:build !linux

package stopped

// AsInvoker calls do. Only on Linux does a command act as another user.
func AsInvoker(do func() error) error { return do() }

func isInvokedByRoot() bool { return false }
