// Package faulty is an in-memory disk for testing the file driver.
//
// A [Disk] tracks which of its content is durable. After [Disk.Record] it logs every modifying operation. For the point
// after each of them, a [Playback] builds the disks that a power loss could leave: unsynced writes and unsynced
// directory changes are lost, torn or reordered. [Disk.Inject], [Disk.Limit] and [Disk.SetReadOnly] make a disk fail,
// fill up or refuse writes. [Disk.Flip], [Disk.Cut] and similar methods damage its files.
//
// It is stricter than real file systems. Open files cannot be removed or renamed, as on Windows, and unsynced data can
// be lost in more ways than a journaling file system allows.
package faulty
