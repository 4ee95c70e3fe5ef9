// Package rowstore keeps a store in the tables of an SQL database: a row per record,
// per document and per log, and one row for the store itself.
//
// It is the common part of the SQL drivers, written against database/sql in portable SQL. A [Dialect] holds the
// differences: creating tables, upserts, durability settings and the classification of errors. The drivers own the
// connection strings; they open the database and pass it to [Open].
//
// Queued batches share one transaction on the writer's connection. Its first statement raises the batch number in the
// store's row, provided that the row still has this store's epoch. That fences other writers, locks the row, and
// commits the number with the data. Batches are validated against the states of the logs, which the writer keeps in
// memory and updates on commit. Readers have their own connections, and accept only a database that has the last commit
// (current.go).
//
// A connection may die without a sign. The watch (watch.go) notices that, keeps trying new connections (connect.go),
// and interrupts a writer that alone gets no answer (stale.go).
//
// No statement grows with the size of a log. Pages are limited by bytes (read.go), and large removals are hidden at
// once and deleted in the background (removals.go, background.go).
//
// # Columns
//
//   - store.epoch rises each time the store is opened. holder names the process that opened it last, with a random
//     token. batch_epoch and batch name the last batch applied.
//   - logs.no is the value of log in records and removals. It changes when a large log is emptied. An empty log has
//     first = last + 1. count and bytes cover the log's rows in records.
//   - records has the primary key (log, seq), time (nanoseconds since 1970), subject, header and payload. sum is the
//     CRC-32C that sdk/storage defines. size lets a removal count freed bytes without reading damaged values.
//   - removals.ranges has two base-128 varints per range: its distance from the end of the range before, and its length
//     minus one. sum is the CRC-32C of log (8 bytes, little-endian) and ranges.
//
// # Statements
//
// One statement inserts up to 50 records, or 1,000 as arrays on PostgreSQL, which is about twice as fast. If a batch is
// refused, the transaction is rolled back and the batches before it are applied again. Savepoints would cost two
// statements per batch, and refusals are rare.
//
// On a database server, the statements of batches are pipelined (pipeline.go), so COMMIT is sent before the fence has
// answered. The fence therefore fails in the server, which then applies nothing. A pipeline that arrives after a
// timeout fails there too, since Reopen has raised the epoch. Background transactions keep their epoch after a failure,
// and so are not pipelined.
//
// A page has at most 512 records and 1 MiB, or one larger record. Its first statement returns the size of each row and
// the contents of small rows, and a second one the larger rows that fit. Records are always read whole, because the
// checksum covers all fields. On a database server, one statement can list all sequences of a page (lists.go). A caller
// that gives up does not interrupt its statement at once (readers.go).
//
// One transaction deletes about 4,000 rows or 8 MB, plus twice what it inserts. The rest goes to removals, and is
// deleted in transactions of about 25 ms. After an error, that is retried every 10 seconds, as is the second step of a
// secure delete. On MariaDB and MySQL, one query joins up to 32 KB of statements.
//
// # Design
//
//   - A row fences writers, because a session lock ends with its connection while a transaction may still commit, and
//     distributed PostgreSQL clones lack such locks. The fencing statement also notices a database that has lost
//     transactions.
//   - Each commit updates the same few rows of store and logs. While a long query holds a snapshot, PostgreSQL keeps
//     all old versions of those rows, and each commit has to read through them.
//   - In a cluster or an ft_group, the successor of a known owner takes the store at once. A server that has never seen
//     the owner first asks through the database whether that still runs (vacancy.go).
//   - SQLite keeps rows in arrival order with an index, because searching a clustered table reads whole rows.
//   - Migrations are our own short list. pressly/goose has fixed table names, while stores share a database by prefix,
//     and it locks only on PostgreSQL.
//   - There is a row per record. Blobs of many records are twice as fast, but SQL could not query them.
//   - SQL reads carry their own check for a lagging database. A check per connection would miss a proxy that routes
//     each statement, and a transaction per read would add three round trips.
//
// # Tables
//
// The tables are the same in all databases, apart from type names.
//
//	table           one row per                         columns
//	store           store                               epoch, holder, batch_epoch, batch
//	logs            log                                 no, id (16 bytes), label, first, last, count, bytes
//	records         record                              log, seq, time, subject, header, payload, sum, size
//	documents       document                            name, revision, value, sum
//	document_names  document that must exist            name
//	removals        list of ranges still to be deleted  log, no, ranges, sum
//	migrations      applied schema change               version, name
package rowstore
