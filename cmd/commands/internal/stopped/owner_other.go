//go:build !unix

package stopped

// CheckOwner accepts every user: on Windows, new files inherit the access rights of their directory.
func CheckOwner(string) error { return nil }
