// Package index is the index of one stream: the subject and size of every message, and the messages of every subject.
// It holds no payloads. An [Index] is not safe for concurrent use, not even for queries; the stream's lock guards it.
//
// The cost of a query follows the size of its answer, or the number of subjects that it names, and not the size of the
// stream. Four structures make that possible:
//
//   - The rows list the messages by sequence, in blocks whose sizes are summed in a Fenwick tree. They give the rank of
//     any sequence.
//   - Each row links to the previous message of its subject. For a subject with many messages, a run list samples this
//     chain, which gives the next message and the number of messages after any sequence.
//   - The subject table maps names to small IDs.
//   - The term index maps each token, at its position, to the subjects that have it. A wildcard pattern is the
//     intersection of its literal tokens, wherever its wildcards are.
//
// A filtered query can either scan the rows, which is fast when matches are frequent, or ask each matching subject,
// which is fast when there are few. It scans until that has cost as much as asking would, and then switches, so it
// takes at most about twice as long as the better of the two.
//
// # Pages
//
// [Index.PageOut] turns the rows of old messages into an [Extent]: immutable pages, which a [Source] supplies on demand
// and a cache holds, and a summary with the totals of each page and subject. Memory keeps the totals, up to two runs
// for each subject and extent, and a tombstone for each message that was removed since. A restart rebuilds those from
// the summaries. A damaged page is rebuilt from the messages.
//
// Queries return no errors. If a page cannot be loaded, they end early, the index stops changing, and [Index.Err] says
// why. To load pages without the stream's lock, a caller runs its query in [Index.Probe], reads what that has missed,
// and keeps it in [Pins] until it is done.
//
// # Design
//
//   - Pages have the links of their rows, so a rare subject is found without reading the pages in between.
//   - A removal never changes a stored page, so eviction needs neither a write nor the stream's lock.
//   - A row takes 8 bytes. A bitmap per subject takes eight times the memory.
//   - A run list samples every 80th message, so a lookup takes at most 80 steps per subject. Keys have at most 64
//     revisions and need none.
//   - In the term index, a unique token costs about 8 bytes per subject, and one that most subjects share costs a bit.
//     Only 16 tokens are indexed, and streams with up to 256 subjects have no term index. It is maintained eagerly, or
//     the first watcher of a large bucket would pay for all keys.
//   - Filters are lazy and shared. One that matches all keys, or only sees new messages, never lists its subjects.
//     Nor does that of a get, as a rule: it searches among the subjects of its rarest token.
//   - Message counts are not kept per token, which would slow every publish. So the first pending count of a filter
//     that matches many subjects, but not all, visits each of them.
//   - Tests count the entries visited at two sizes, so they check these costs without timing.
package index
