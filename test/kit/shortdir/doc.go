// Package shortdir makes temporary folders that can hold Unix sockets.
//
// On macOS a socket's path has at most 103 bytes, of which the temporary folder takes 48. testing.T.TempDir adds up to
// 79, since it includes the name of the test.
package shortdir
