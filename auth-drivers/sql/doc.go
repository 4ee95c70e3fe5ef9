// Package sql authenticates clients by a query to SQLite, PostgreSQL, MariaDB or MySQL.
//
// Credentials reach the database only as bound parameters. The password is verified before the rest of a row is read,
// and against a decoy if there is no row, so that neither an error nor the time taken shows which names exist. The
// decoy is the hash that was read last, whose cost is usually that of the others.
//
// Opening the driver does not contact a database server, which may be down while Trellis starts.
//
// Even a read-only connection to a SQLite file in WAL mode creates the -wal and -shm files. If the database is another
// user's, its owner cannot write these, and so cannot write at all. Such a database is therefore opened as usual only
// while both files exist, and as immutable otherwise. A shared lock keeps them from vanishing in between, and a query
// during which they appear is repeated.
package sql
