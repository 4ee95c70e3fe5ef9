// Package headroom keeps backups and restores from taking the disk space that a server needs.
//
// A server refuses publishes long before its disk is full, for two reasons:
//
//   - Each store keeps a reserve for removals. See the gauges of the file and SQLite drivers, whose rules
//     [Disk] repeats for their default settings.
//   - Without max_file, each start and reload derives that limit from the free space in the store directory.
//
// So a restore must leave the larger of these two amounts. A backup must leave more, so that the streams can grow: a
// tenth of the disk, but at most 1 GiB.
//
// On platforms where the free space is unknown, nothing is refused.
package headroom
