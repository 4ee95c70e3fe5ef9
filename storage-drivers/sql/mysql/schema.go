package mysql

import "github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"

// migrations make the tables, which docs/guides/storage/sql.md describes. Each statement commits by itself here, so
// each is idempotent.
var migrations = []rowstore.Migration{
	{Name: "tables of a store", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {store} (
			one TINYINT NOT NULL PRIMARY KEY,
			epoch BIGINT NOT NULL,
			batch_epoch BIGINT NOT NULL,
			batch BIGINT NOT NULL,
			holder VARCHAR(1000) NOT NULL
		) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4`,
		`INSERT IGNORE INTO {store} (one, epoch, batch_epoch, batch, holder) VALUES (1, 0, 0, 0, '')`,
		`CREATE TABLE IF NOT EXISTS {logs} (
			no BIGINT NOT NULL PRIMARY KEY,
			id BINARY(16) NOT NULL UNIQUE,
			label BLOB NOT NULL,
			first BIGINT NOT NULL,
			last BIGINT NOT NULL,
			count BIGINT NOT NULL,
			bytes BIGINT NOT NULL
		) ENGINE=InnoDB`,
		`CREATE TABLE IF NOT EXISTS {records} (
			log BIGINT NOT NULL,
			seq BIGINT NOT NULL,
			time BIGINT NOT NULL,
			subject BLOB NOT NULL,
			header MEDIUMBLOB NOT NULL,
			payload MEDIUMBLOB NOT NULL,
			sum BIGINT NOT NULL,
			size BIGINT NOT NULL,
			PRIMARY KEY (log, seq)
		) ENGINE=InnoDB ROW_FORMAT=DYNAMIC`,
		`CREATE TABLE IF NOT EXISTS {documents} (
			name VARBINARY(1024) NOT NULL PRIMARY KEY,
			revision BIGINT NOT NULL,
			value MEDIUMBLOB NOT NULL,
			sum BIGINT NOT NULL
		) ENGINE=InnoDB ROW_FORMAT=DYNAMIC`,
	}},
	{Name: "names of documents", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {document_names} (name VARBINARY(1024) NOT NULL PRIMARY KEY) ENGINE=InnoDB ` +
			`ROW_FORMAT=DYNAMIC`,
		`INSERT IGNORE INTO {document_names} (name) SELECT name FROM {documents}`,
	}},
	{Name: "removals in the background", Statements: []string{
		`CREATE TABLE IF NOT EXISTS {removals} (
			log BIGINT NOT NULL,
			no BIGINT NOT NULL,
			ranges BLOB NOT NULL,
			sum BIGINT NOT NULL,
			PRIMARY KEY (log, no)
		) ENGINE=InnoDB`,
	}},
}
