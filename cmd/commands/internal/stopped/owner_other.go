//go:build !unix

package stopped

// ActAsOwner does nothing: on Windows, new files inherit the access rights of their directory.
func ActAsOwner(string) (undo func(), err error) { return func() {}, nil }
