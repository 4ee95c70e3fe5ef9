// Package rowstore keeps a store in the tables of an SQL database: a row per record,
// per document and per log, and one row for the store itself.
//
// It is all that the SQL drivers have in common, written against database/sql in the SQL that
// every database understands. What differs is a [Dialect]: how tables are made, how a row is
// overwritten, what makes the database durable, and what its errors mean. The drivers beside it own the
// connection strings; they open the database, and hand it over with [Open].
//
// Batches that wait together are one transaction on one connection, the writer's. The first
// statement of each raises the batch number in the store's row, if that is still of the epoch in which the
// store was opened: it fences, locks, and makes the number as durable as the rest. What a batch may
// do is judged by the states of the logs, which the writer knows by heart; they are taken over
// when the transaction is committed. Readers have connections of their own.
//
// No statement grows with the size of a log. Pages are limited by bytes (read.go), and large removals are hidden at once
// and deleted in the background (removals.go, background.go).
package rowstore
