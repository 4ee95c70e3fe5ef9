// Package sqlite keeps a store in a SQLite database file, which any SQLite shell can read while the broker runs. It
// needs no cgo: modernc.org/sqlite is SQLite translated to Go, so it builds for every platform.
//
// The database is in WAL mode and synced with every transaction, so acknowledged writes survive a power loss. A lock
// file beside it excludes a second broker.
package sqlite
