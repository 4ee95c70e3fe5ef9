// Package deletions remembers which streams a cluster has deleted, outside the cluster's metadata.
//
// A new cluster that is restored from backups has no metadata, and one backup may be older than a deletion. So each
// server appends the IDs of deleted streams to a file in its store directory, and a backup carries the latest of them
// as one document. Earlier releases restore that document, and never read it.
//
// The record only keeps a copy offline. It never causes a deletion, so it is not synced.
package deletions
