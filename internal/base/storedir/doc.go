// Package storedir names the parts of a store that both the server and a storage driver know.
package storedir

// ImportRecord is the file that records the import of nats-server's streams. The file driver opens a directory with
// such streams only if it exists.
const ImportRecord = "trellis.import"

// TieredManifest is the ID of the log in which the tiered driver lists the objects of the store that it wraps. Without
// that driver, a store that has this log lacks its old records.
const TieredManifest = "trellis.tiered.m"

// IsOfFileStore reports whether the file driver creates an entry of that name in its directory.
func IsOfFileStore(name string) bool {
	switch name {
	case "checkpoint.1", "checkpoint.2", "journal", "lock", "segments":
		return true
	}
	return false
}
