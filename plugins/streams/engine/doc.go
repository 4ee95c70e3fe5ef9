// Package engine stores streams of messages and tracks their consumers. It enforces limits, retention, deduplication
// and expiry. It knows no API subjects and no clients: a protocol layer such as JetStream is a [Frontend] to it.
//
// # Writes
//
// Every change to a [Stream] is validated and applied to memory under the stream's mutex, and added to the stream's
// open write batch, which becomes one atomic batch of the store. Clients see a change only once that batch is
// committed: publish acknowledgements, deliveries and lookups all wait for it. If a batch fails, the stream stops,
// discards its memory state and reloads it from the store. The storage batches are therefore the complete record of
// everything that the engine decides.
//
// The index of old messages is in pages of the checkpoint log, which all streams load into one cache; see
// index_pages.go. A request that removes many old messages takes several batches; see remove_steps.go.
// A store with an object store uploads only messages that the log covers; see upload_gate.go.
//
// # Reads
//
// A message is here, unavailable or lost. Every failed read passes through storeio.Losses, which calls a message lost
// only if all copies were read and are damaged, or an operator has declared it. read_checked.go compares each page with
// the index, and recheck.go logs and retries what cannot be read. A lost message stays in its store until the stream is
// copied; see lost.go, unindexed.go and consumer_missed.go.
//
// A read may be a round trip to a database. Code that has many lookups at hand runs them as a [GetGroup].
//
// # Consumers
//
// A [Consumer] delivers the messages that match its filters, a [Page] at a time, and tracks their acknowledgements.
// The changes of all stored consumers of a stream go to one log, in the same batches as the messages. Those of
// ordered consumers are written rarely; see consumer_ordered.go.
//
// A frontend's [Selector] can skip messages by their content and give them keys, of which each has at most one pending
// message. It runs without the stream's lock, on one bounded page at a time; see consumer_select.go.
//
// # Time
//
// Durations are measured in stream time, which does not jump with the wall clock; see clock.go and internal/timeline.
//
// # Replication
//
// A [Replica] is one server's copy of a replicated stream. Its leader works as above, but hands each storage batch to
// a [Replicator] instead of the store. Followers apply the committed batches to memory with the code that loads a
// stream, so they decide nothing, read no clock, and can take over at once. Only the checkpoint log is private to each
// replica.
//
// # Structure
//
// A Stream is made of components that share its mutex: the writer (write batches), the reader (lookups and caches),
// the consumer set, the expirer, the trimmer, the checkpointer, the mover and recovery. The data structures and
// encodings are in internal packages that know nothing of streams or locks; internal/layout describes what a stream
// occupies in its store.
//
// # Locks
//
// The lock order is Engine.mu, Consumer.fetchMu, Stream.mu, the commit queue's lock. A method whose name ends in
// Locked requires Stream.mu. Some methods of a [Frontend] are called with Stream.mu held. Only the end of a move
// and the page loads listed below wait for a store with it held.
//
// # Design
//
//   - Key-value reads are cached here, by sequence, which serves every driver and needs no invalidation. The cache
//     holds 4 MiB per stream and 32 MiB in all, for ten seconds, unencrypted; a secure delete clears it.
//   - A batch with a turn is committed, settled and announced in that turn, if the store is idle. The store's recent
//     batch time says whether the commit will wait, so no driver has to declare it.
//   - A source's position is stored in the batch that holds the copies. Headers alone would not do, since a drained
//     work queue has no copies left. One number suffices because nothing is stored after a refused copy.
//   - A move copies while the stream serves, then locks it briefly for the remainder. The catalogue entry is the commit
//     point, and the next start removes the leftovers of an interrupted move. A replica is closed instead of locked;
//     see replica_move.go.
//   - Unconfirmed acks join the next batch, or are written after 100 ms. When the consumer log is four times the size
//     of all snapshots, the oldest few are rewritten. An internal log above 4 KB is shortened within 15 seconds once it
//     is mostly obsolete.
//   - New and removed messages are matched against all filters at once, and then visit only the consumers that are
//     waiting or hold affected state. Pending counts are computed on demand, and dropped when no longer read.
//   - Removed messages are copied for consumers that are caught up. Delaying the removal would make a stream's state
//     depend on its readers.
//   - Deliveries can be undone: the unsent messages of a page get their sequence numbers back, so clients see no gaps.
//   - A consumer keeps what it has passed over as ranges in its document. A lost segment is then one entry, which no
//     cumulative acknowledgement reaches, and the previous release still reads the consumer's log.
//   - Copying a stream removes its lost messages. No store can be given a damaged record, and replicas must be equal.
//   - The cost of a lookup follows its answer, not the size of the stream. Wildcards therefore use an inverted index of
//     tokens. A trie must visit everything under a wildcard, which for *.*.rare is every subject.
//   - The index is checkpointed in small steps, so a restart reads only the newest messages. A full image of 10 million
//     messages takes 85 MB and would stall the stream.
//   - Old parts of the index are immutable pages with a summary, so neither memory nor a restart grows much with a
//     stream. One cache serves the engine and the file driver: separate budgets would each need tuning.
//   - A consumer stores changes, not its whole state. nats-server writes the whole state at intervals: the cost grows
//     with the pending messages, and a power loss drops confirmed acks. Here a confirmed ack is one small record.
//   - With order per key, a late acknowledgement is deferred. Applying it would give two workers one key, and ignoring
//     it would never let a slow worker finish.
//   - Interest retention keeps no reference counts. It asks the other consumers, starting with the likely slowest.
//     Nothing can drift, and nothing is recounted after a restart.
//   - Declaring a message lost deletes nothing, so that an operator's mistake can be undone.
//
// # Index pages
//
// A start reads only summaries, and the pages from which messages were removed. Pages with many removals are rewritten
// in the background, at about a million messages per second. A damaged page is rebuilt from its messages. If those are
// damaged too, the stream is loaded again, and a replica gets them from the others.
//
// Gets, consumers, pending counts, stream info, deletes, purges and expiry load pages without the stream's lock. The
// following load them under it, and the stream is loaded again if the store cannot supply one:
//
//   - A publish that removes an old message by max_msgs or max_bytes loads 1 page per 8,192 messages.
//   - One that does so by a limit per subject, or a rollup, loads up to 2 per message of its subject.
//   - Deleting or changing a consumer of an interest stream, or changing the retention, loads those of the messages
//     that may lose their last consumer.
//   - An update that lowers max_msgs_per_subject together with max_bytes loads those that max_bytes empties.
//   - A follower that applies a removal loads those of one step, at most 16.
//   - A query or an unfiltered purge that spans much of a stream with very many subjects loads those beyond the first
//     128 to 512.
package engine
