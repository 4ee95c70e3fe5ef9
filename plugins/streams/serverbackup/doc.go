// Package serverbackup writes and reads the backup of a whole server, which is `trellis store backup --all`.
// [Scan] also reads the backup of one store.
//
// The file is an uncompressed ZIP archive with these entries:
//
//	format               the line "trellis server backup 1"; always the first entry
//	stores/NAME.backup   the backup of one store, as package transfer writes it; NAME is escaped as in a URL's query
//	deployments.backup   the same for deployed transforms that are kept with the cluster's metadata; optional
//	accounts.jsonl       the files of the account resolver, one [AccountFile] in each line
//	manifest.json        the [Manifest]; an entry that it does not list does not count
//
// # Design
//
//   - The stores of a running server are captured at one moment. So a mirror is not ahead of its origin, and a forward
//     has acknowledged nothing that its target lacks.
//   - That moment is like a crash, after which the catalogue says which copy of a moving stream counts. A backup has no
//     catalogue, so it leaves the other copy out.
//   - A store that should be readable and is not fails the backup. A scheduler looks only at the exit code.
//   - Each part of a sealed store is encrypted with that store's key. So a key opens no other store, and the parts of
//     other stores need none.
//   - A backup may come through a pipe, so Scan reads it once from start to end. An entry's size follows its content,
//     and a message may hold any bytes. So Scan finds the end of an entry from the structure of its content, and at the
//     end compares what it has seen with the archive's directory.
package serverbackup
