//go:build !unix

package store

// checkOwner accepts every user: on Windows, new files inherit the access rights of their directory.
func checkOwner(string) error { return nil }
