package postgres

import "github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"

// migrations make the tables, which docs/guides/storage/sql.md describes.
var migrations = []rowstore.Migration{
	{Name: "tables of a store", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {store} (
			one SMALLINT PRIMARY KEY CHECK (one = 1),
			epoch BIGINT NOT NULL,
			batch_epoch BIGINT NOT NULL,
			batch BIGINT NOT NULL,
			holder TEXT NOT NULL
		)`,
		`INSERT INTO {store} (one, epoch, batch_epoch, batch, holder) VALUES (1, 0, 0, 0, '') ON CONFLICT (one) DO ` +
			`NOTHING`,
		`CREATE TABLE IF NOT EXISTS {logs} (
			no BIGINT PRIMARY KEY,
			id BYTEA NOT NULL UNIQUE,
			label BYTEA NOT NULL,
			first BIGINT NOT NULL,
			last BIGINT NOT NULL,
			count BIGINT NOT NULL,
			bytes BIGINT NOT NULL
		)`,
		`CREATE TABLE IF NOT EXISTS {records} (
			log BIGINT NOT NULL,
			seq BIGINT NOT NULL,
			time BIGINT NOT NULL,
			subject BYTEA NOT NULL,
			header BYTEA NOT NULL,
			payload BYTEA NOT NULL,
			sum BIGINT NOT NULL,
			size BIGINT NOT NULL,
			PRIMARY KEY (log, seq)
		)`,
		`CREATE TABLE IF NOT EXISTS {documents} (
			name BYTEA PRIMARY KEY,
			revision BIGINT NOT NULL,
			value BYTEA NOT NULL,
			sum BIGINT NOT NULL
		)`,
	}},
	{Name: "names of documents", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {document_names} (name BYTEA PRIMARY KEY)`,
		`INSERT INTO {document_names} (name) SELECT name FROM {documents} ON CONFLICT (name) DO NOTHING`,
	}},
	{Name: "removals in the background", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {removals} (
			log BIGINT NOT NULL,
			no BIGINT NOT NULL,
			ranges BYTEA NOT NULL,
			sum BIGINT NOT NULL,
			PRIMARY KEY (log, no)
		)`,
	}},
}
