// Package snapshot backs up and restores streams. Package archive defines the format.
//
// [Snapshot] writes an archive and [Load] reads one into a new stream of the engine. [Send] and [Receiver] move an
// archive to and from a client in chunks.
package snapshot
