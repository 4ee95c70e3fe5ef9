// Package fsync makes changes to directories durable. Syncing a file does not sync the entry that names it: after a
// power loss, a new or renamed file may be gone unless its directory was synced too.
package fsync
