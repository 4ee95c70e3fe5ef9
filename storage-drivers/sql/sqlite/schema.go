package sqlite

import "github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"

// migrations make the tables, which docs/guides/storage/sql.md describes.
var migrations = []rowstore.Migration{
	{Name: "tables of a store", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {store} (
			one INTEGER PRIMARY KEY CHECK (one = 1),
			epoch INTEGER NOT NULL,
			batch_epoch INTEGER NOT NULL,
			batch INTEGER NOT NULL,
			holder TEXT NOT NULL
		)`,
		`INSERT OR IGNORE INTO {store} (one, epoch, batch_epoch, batch, holder) VALUES (1, 0, 0, 0, '')`,
		`CREATE TABLE IF NOT EXISTS {logs} (
			no INTEGER PRIMARY KEY,
			id BLOB NOT NULL UNIQUE,
			label BLOB NOT NULL,
			first INTEGER NOT NULL,
			last INTEGER NOT NULL,
			count INTEGER NOT NULL,
			bytes INTEGER NOT NULL
		)`,
		`CREATE TABLE IF NOT EXISTS {records} (
			log INTEGER NOT NULL,
			seq INTEGER NOT NULL,
			time INTEGER NOT NULL,
			subject BLOB NOT NULL,
			header BLOB NOT NULL,
			payload BLOB NOT NULL,
			sum INTEGER NOT NULL,
			size INTEGER NOT NULL,
			PRIMARY KEY (log, seq)
		)`, // a rowid table: searching a clustered one would read whole rows
		`CREATE TABLE IF NOT EXISTS {documents} (
			name BLOB NOT NULL PRIMARY KEY,
			revision INTEGER NOT NULL,
			value BLOB NOT NULL,
			sum INTEGER NOT NULL
		)`,
	}},
	{Name: "names of documents", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {document_names} (name BLOB NOT NULL PRIMARY KEY) WITHOUT ROWID`,
		`INSERT OR IGNORE INTO {document_names} (name) SELECT name FROM {documents}`,
	}},
	{Name: "removals in the background", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {removals} (
			log INTEGER NOT NULL,
			no INTEGER NOT NULL,
			ranges BLOB NOT NULL,
			sum INTEGER NOT NULL,
			PRIMARY KEY (log, no)
		)`,
	}},
}
