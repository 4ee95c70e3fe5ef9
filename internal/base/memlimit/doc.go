// Package memlimit finds out how much memory the process may use, and passes a limit on to the garbage collector.
package memlimit
