// Package tiered is the storage driver that wraps a local store, and moves the old records of its logs to an object
// store.
//
// The local store takes all writes, and holds each log above a boundary. The records below are in extents: runs of one
// log, of which an object holds many. The manifest, a hidden log of the local store, lists the objects and extents, and
// what was removed from them. It changes in the same batches as the host's logs, so the local store's atomicity and
// order cover it. README.md specifies the formats.
//
// # Crash protocol
//
// Each step is durable before the next begins:
//
//  1. The manifest lists the object's key.
//  2. The object is uploaded, read back and compared, and the owner object is found beside it.
//  3. One batch lists its extents, and truncates the local logs or drops the extents that they replace.
//  4. When all its extents are removed or replaced, a batch drops them.
//  5. The object is deleted, and found to be absent.
//  6. The manifest drops its key.
//
// An object without extents is therefore garbage, whether a crash came after step 1, 2, 4 or 5. Only listed keys are
// ever deleted, and the bucket is never listed.
//
// # Concurrency
//
// A removal from an extent is an entry that is added to the host's batch. It needs neither the object store nor the
// disk. Before the worker reads records for an upload, it makes all later removals from them produce such entries too.
// An extent records the last entry that it includes, and gets the later ones, in memory as well as at a restart. If a
// log is dropped or truncated at its end meanwhile, its sequences may be reused, and the new extent is abandoned.
//
// The local store shows a batch before it calls back. A reader that depends on the difference looks at the manifest's
// last sequence, applies the pending changes itself, and reads again if records have moved.
//
// # Ownership
//
// A store changes only objects under its own random prefix. It takes a new one if its local store is a copy (see
// placeOf), or if the prefix's owner object holds a token that the manifest does not know. Tokens change at each start,
// at most once a minute while objects do, and when the host has the uploads checked. A store with a new prefix copies
// its objects there, by rewriting them. Meanwhile it holds a lease on the old prefix, which the owner reads before each
// deletion; see lease.go.
//
// A fresh block-level clone knows the current token, and is indistinguishable from the original after a reboot. Taking
// each reboot for a copy would copy all objects each time. So a store whose mount has changed keeps the prefix, writes
// a new token, and retains its objects long enough for a twin to find that token and take a lease; see grace.go.
//
// # Design
//
//   - The sequence, time and size of every record stay local, in about four bytes. Totals are then exact, and limits,
//     expiry and searches by time work during an outage.
//   - The host may set a gate for a log, and so keep local what it reads at a start. Keeping a fixed tail of each log
//     instead would fill the disk when there are many.
//   - Logs share objects, or many slow streams would need a request each. In exchange, an object is freed by rewriting
//     what is left of it.
//   - An object is uploaded with one request. Multipart uploads leave parts that only a listing finds.
//   - Repaired records are kept in the local store as patches, since a batch must not wait for the object store.
//   - An extent with damaged records is not rewritten without them: its object may only be misplaced.
//   - The manifest is stored twice, because one flipped bit would otherwise cost all objects. The second copy of a
//     table is in its object.
//   - Uploads are read back in full. A status or an ETag can come from a proxy, and the local copy is the only other.
//
// # Timing
//
//   - An upload by size takes at least half of the limit or one full object, and streams with the oldest messages go
//     first. An upload by age begins when old messages fill an object, or the oldest is overdue.
//   - A message leaves only once the stored index covers it, which can take ten seconds on a follower.
//   - With a size in keep_local, the file driver reclaims the space of uploaded messages as soon as that exceeds a
//     quarter of it.
//   - An object that is more than half removed is rewritten once it has been unchanged for 10 seconds, or after 10
//     minutes. With sync: interval, deletions wait for twice that interval and 10 seconds.
//   - One consumer reads up to a quarter of the cache ahead.
//   - While the increments of one counter wait for a download, in order, other counters go on after 250 ms. In an
//     atomic or fast batch, such an increment is rejected after another second.
package tiered
