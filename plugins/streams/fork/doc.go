// Package fork has what the engine, replication and the tools must agree on when a stream has two histories.
//
// The messages of the losing one are kept in a stray: a sealed stream with its own ID, and with a kind that no frontend
// owns. So no release serves, adopts or deletes it, while backups and moves of its store include it.
package fork
