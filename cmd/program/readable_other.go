//go:build !unix

package program

// isReadable does not check: on Windows that takes opening the file, which keeps other programs from replacing it.
func isReadable(string) bool { return true }
