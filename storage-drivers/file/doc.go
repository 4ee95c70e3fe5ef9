// Package file is the storage driver that keeps a store in the files of a directory.
//
// Submitted batches are collected into groups. Each group is committed to the write-ahead journal with one write and
// one sync (package journal), applied to the in-memory image that readers see (package image), and then acknowledged.
// Large appends are stored out of line: their records go straight to a segment, and the journal holds only their
// location.
//
// In the background, the image writes the other records to segment files, each of which holds a range of one log
// (package segment). A checkpoint (package checkpoint) records up to which journal position the segments are complete,
// so that the journal files before it can be reused. README.md specifies the format.
//
// The maintainer goroutine writes the checkpoints and reclaims space: it compacts segments, removes spare files and
// shrinks the journal. Under a size limit, writers wait for it; see budget.go.
//
// With sync: interval, the journal is synced beside the commits: at each interval, after each file switch, and when the
// host asks for it (package flush in the SDK). Writers wait for the disk only if the journal file is full before the
// next one is ready, if the buffers are full, or if the store is close to its size limit. One such sync runs at a time,
// and a journal file is not reused during it.
//
// After any disk error the store acknowledges nothing more, and serves reads from the image. Reopen recovers as Open
// does: it loads the last checkpoint and replays the journal up to the last completed group. It then begins a new epoch
// with its own checkpoint, so that nothing an earlier epoch left in the journal is read again.
//
// # Reclaiming space
//
// The store looks for space to reclaim every 20 seconds, and after 10 seconds without a write. It rewrites a segment
// that is more than half removed records. If the store as a whole wastes more than a tenth, it also rewrites segments
// that waste a sixth and have stopped changing. A spare file that is not reused within 10 seconds is deleted, and the
// journal shrinks to what the last 20 seconds needed. If the files waste more space than the live data takes, all this
// happens two seconds after a burst of writes has ended; see reclaim.go. Under the tiered driver, which limits the
// waste, each checkpoint begins with the compactions that the limit calls for.
//
// # Design
//
//   - Recycled files sync 1.3 to 1.9 times as fast as growing ones, as no blocks are allocated. fallocate does not
//     make a sync faster.
//   - There is no timed wait for a group to fill: a 20 µs sleep takes over a millisecond on an idle process. Letting
//     woken publishers run before the next group closes nearly doubles their rate. One sync is in flight, because
//     parallel ones shrink the groups and double the CPU.
//   - Runs of one-page groups use O_DIRECT on ext4 and XFS, followed by fdatasync. Larger groups are slower that way.
//   - With sync: always, the writeback of segments starts after every 256 KiB. Otherwise each sync of a segment writes
//     16 MiB, and the journal's sync waits behind it.
//   - With sync: interval, a short-lived log overwrites the same small files. The kernel then writes each of them twice
//     a minute. New files would mostly be deleted unwritten, but cost a replica a tenth more CPU time.
//   - Unsynced groups are packed by rewriting the last header, and not by dropping the padding. That costs a second
//     small write, but every release can replay the journal.
//   - The header of the next journal file holds the number of its first group. To sync it ahead, the ring chooses that
//     number in advance, and fills a gap with empty groups. A new kind of file switch would need no padding, but
//     earlier releases could not replay it.
//   - With sync: interval, records go through the journal while their segment file is not durable in the directory.
//     Storing them out of line regardless would make a deleted file look like the result of a power loss.
//   - With sync: always, large Raft entries go out of line although they are short-lived. Sending them through the
//     journal costs more CPU time, and so does O_DIRECT.
//   - Recovery rewrites the records that were stored out of line like any journalled record, so that a second power
//     loss finds one consistent state. It never scans for the end of a segment: a checkpoint gives the valid length.
//   - There is no mmap, because an I/O error would become a signal. Open files are never renamed or deleted, because of
//     Windows. Checksums are CRC-32C, which the standard library computes in hardware.
//   - Segments are compressed in blocks of 32 KiB. So a read unpacks a whole block, a flipped bit damages a whole
//     block, and erasing a record rewrites its segment.
//   - Crash tests must span several checkpoints, or they miss a lost sync before the journal is trimmed.
//     CRASHTEST_STATES sets the length of TestPowerLoss.
//   - One journal serves all logs. With 1,000 logs, syncing a file per log reaches 25,000 records/s, and one journal
//     over a million. Segment files are written behind it, because reading one log out of 1,000 interleaved ones is 17
//     times slower from a cold cache.
//   - Compression runs in the background, on whole segments. It then adds no latency and no new crash states.
//     Compressing each record gains little, because small messages repeat each other rather than themselves, and it
//     would make SQL payloads unreadable.
package file
