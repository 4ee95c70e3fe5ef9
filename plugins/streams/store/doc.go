// Package store is the layer between storage drivers and their users. A store holds logs, which are sequences of
// records, and documents, which are key-value pairs. Both are written in batches; see package storage in the SDK.
//
// A [Store] wraps one open driver store. It numbers batches, computes and verifies checksums, optionally encrypts
// ("seals") the data, and reopens the driver's store after a failure. Each writer has its own [Session], which
// implements storage.Store. An invalid batch stops only the session that submitted it.
//
// A [Snapshot] is a point-in-time view of a store, for a backup while sessions keep writing.
//
// [Stores] manages all configured stores. The [Catalogue] records which of them holds each log. The [Implicit] store
// needs no configuration, and [Plan.Move] moves its contents.
//
// # Design
//
//   - Reopen is part of the driver contract: reads continue, the lock is never released, and the result names the last
//     applied batch. With Close and Open, this layer would have to guess. It resolves unknown outcomes once for all
//     sessions.
//   - An online backup saves data that is about to be removed to a temporary file. Delaying removals instead would let
//     a slow backup target stall every stream that has a limit.
//   - A migration asks the catalogue which copy is live, so swapped store names cannot overwrite new data with old.
//   - The catalogue has hashes of the names of sealed streams, so that the names stay reserved while the store and its
//     key are missing from the configuration.
//   - Sessions take turns for the driver's queue here, and not in the drivers, which must keep the order of batches.
//   - Logs export as JSON lines, because a bare log has no configuration or consumers for a stream archive.
//   - A damaged store is set aside before its server can ask the others, since it must start to ask. So the catalogue
//     remembers its replicas, and only a copy from a leader, or an operator, replaces them.
//   - Such a store returns as files, and its successor's data is restored into it. A copy in the other direction could
//     not carry damaged records, which the other replicas can repair.
//   - The cluster's metadata has its own store, which always syncs and is in no backup, so a restore cannot clone a
//     server's identity.
//
// # Deleting data
//
// A copy is deleted only on proof of another, or of an order to delete the data. A failed read, a cache, a silent
// server and an empty store prove nothing. This is the list, for all layers, of the places that delete, truncate,
// overwrite or set aside stored data, each with the proof that it needs. Add every new one.
//
// Drivers:
//
//   - file reuses or removes a journal file or segment: both copies of a durable checkpoint no longer list it.
//   - file compacts segments: it has read every live record with its checksum. A missing segment stays listed.
//   - file cuts off the end of the journal: that was read without an I/O error, and is invalid.
//   - tiered drops local records or an old extent: the object was read back and compared, in a bucket whose owner
//     object has this store's token.
//   - tiered deletes an object: the manifest lists it without extents, under this store's prefix, and no lease or grace
//     period holds it.
//   - The SQL drivers delete rows: a batch has ordered it, and the store's epoch fences the transaction.
//
// This package, and the store commands:
//
//   - change.setAsideStreams moves a store's files: they cannot be opened, and an intact catalogue lists their streams.
//     That proves no other copy, so the files stay, and the catalogue notes each stream. No empty or older copy takes
//     its place without an operator. change.startWithout makes the same notes for the streams that a store lacks.
//   - Stores.OpenMeta does the same with the cluster's metadata. The server then founds no new cluster.
//   - rebuildable.swap moves a malformed database: each stream is whole in its successor, has a leader on another
//     server, or is no longer assigned to this one. The files stay.
//   - Stores.reconcileCatalogue forgets a log: it was not confirmed, and the store is the one it was placed in.
//   - mover.prepare, mover.undo and Store.CopyTo delete from the target of a migration: the source has the same logs,
//     and the catalogue says that those are in use, or the target is marked as an old copy.
//   - Store.deleteOldCopy empties the source of an earlier migration before it is written again: it was marked after
//     a verified copy, and the server has opened its successor, or a command has named it as its target.
//   - mover.finish empties the source: the copy was verified, and the target has just been opened with all its logs.
//   - Stores.eraseImplicit deletes the files of the implicit store: it was opened without damage, and neither it nor
//     the catalogue lists any data in it.
//   - restore, import and repair replace or remove logs and records: the operator's command. With --keep-set-aside,
//     restore replaces no stream that the catalogue notes as set aside, or that has later messages than the backup.
//     With --replace, a restore also deletes the other copies and namesakes of the streams that it has
//     written and verified. It replaces no shared store that has data, and no account JWT with an older one.
//
// The engine and its frontends:
//
//   - Deletes, purges, rollups, limits and expiry: a client's request, or the stream's configuration.
//   - Expiry removes unavailable messages: a later message, or a moment when the stream had them, is old enough.
//   - Interest and work-queue retention: the consumers' acknowledgements. A failed read is none.
//   - A copy or a move removes lost messages: every copy was read and is damaged, or an operator has said so.
//   - The consumer and metadata logs are truncated: later snapshots are in the same batch or an earlier one. The
//     checkpoint log is dropped freely, since the messages rebuild it.
//   - A move between stores deletes its source: the messages were read back from the target, which is flushed and named
//     by the catalogue. A failed move deletes its target: the source is in use.
//   - Engine.cleanUpMove deletes what a move has left: the store that the catalogue names is open, and no marked copy
//     has later messages than the one that stays.
//   - A failed creation, restore or import deletes its stream: it was never reported complete, and its source stays.
//     A changeover deletes the copies that its own record lists.
//   - A bridge of NATS Streaming deletes its channel: the stream bears the channel's ID, and has acknowledged the copy.
//   - A deployed module is dropped: no deployment refers to it, or its bytes are at hand to store it again.
//
// Replication:
//
//   - The controller deletes a copy: a committed and confirmed change of the meta group, or the leader of the Streaming
//     registry, has deleted the stream or taken it from this server. Other copies without an assignment stay offline.
//   - Scaling down, moving, evacuating and replacing a peer commit that change: all remaining members vote, and their
//     leader has read its whole copy, repairing it from the leaving ones (consensus/scrub.go).
//   - A catch-up begins to overwrite a replica: a repair in place has failed, and a whole source answers after that.
//   - It discards messages of the same history: the source has read its own copies of them (CheckReplaceable), or its
//     committed index no longer has them.
//   - It discards a replica of another history or an earlier lineage: an elected leader contradicts it, or the meta
//     group has recorded that its data has passed to another server.
//   - A rescue makes the other replicas discard their state. An automatic one needs an answer from every holder, the
//     replica with the most data even if its copy is unfinished, a full read of that one, and no store that is set
//     aside with steps that it may lack. In a group of two, a full read of the survivor is enough. Any other rescue
//     needs an operator.
//   - The Raft log is trimmed: the entries are applied in the same store. It is reset: a complete copy replaces it, it
//     is damaged and the replica gives up its vote, or a rescue has moved its messages to the store.
package store
