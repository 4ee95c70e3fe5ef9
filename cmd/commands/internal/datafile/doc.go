// Package datafile opens the backups and exports that a command line names. "-" means a standard stream.
//
// Such files belong to the command's user, who need not be the server's.
//
// # Design
//
//   - A restore reads its input twice, since it verifies everything first. A compressed file is decompressed again. A
//     pipe is kept in a [Spool].
//   - A spool has no name and is encrypted with a key that is only in memory. It may lie beside a sealed store, and
//     the pipe may come from a program that has decrypted the backup.
//   - Reads and writes of a pipe run in a goroutine of their own. Otherwise a silent peer would keep the command from
//     ending on a signal.
package datafile
