package postgres

import "github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"

// utf8Hex matches valid UTF-8 without NUL, written in hexadecimal digits. It has no braces and no question marks, which
// stand for names and parameters.
const utf8Hex = `^(0[1-9a-f]|[1-7].|(c[2-9a-f]|d.)` + tail +
	`|(e0[ab].|ed[89].|e[1-9a-cef]` + tail + `)` + tail +
	`|(f0[9ab].|f48.|f[1-3]` + tail + `)` + tail + tail + `)*$`

// tail matches a continuation byte.
const tail = `[89ab].`

// text is a column of bytes as text if it is UTF-8, and escaped otherwise. It is checked first because convert_from
// would fail the whole query, as it would for characters that the database's encoding lacks.
// The collation is that of the columns of format 1, which a view cannot change.
func text(column string) string {
	valid := `current_setting('server_encoding') IN ('UTF8', 'SQL_ASCII') AND encode(` + column + `, 'hex') ~ '` +
		utf8Hex + `'`
	return `(CASE WHEN ` + valid + ` THEN convert_from(` + column + `, 'UTF8') ELSE encode(` + column +
		`, 'escape') END` +
		` COLLATE "default")`
}

// names are the columns account and stream, from a label "KIND ACCOUNT/STREAM PART" whose part matches a pattern.
func names(label, part string) string {
	return `substring(` + text(label) + ` FROM '^[^ ]+ (.*)/[^/ ]+ ` + part + `$') AS account, ` +
		`substring(` + text(label) + ` FROM '^[^ ]+ .*/([^/ ]+) ` + part + `$') AS stream`
}

// views are described in docs/guides/storage/sql.md. Columns can only be added at the end.
var views = []rowstore.View{
	{Create: `CREATE OR REPLACE VIEW {log_states} AS
		SELECT no, ` + text("label") + ` AS log, encode(id, 'hex') AS id, first, last, count, bytes,
			` + names("label", "[a-z]+") + `
		FROM {logs}`},
	{Create: `CREATE OR REPLACE VIEW {document_texts} AS
		SELECT ` + text("name") + ` AS name, revision, ` + text("value") + ` AS value, length(value) AS size
		FROM {documents}`},
	{Create: `CREATE OR REPLACE VIEW {messages} AS
		SELECT ` + text("l.label") + ` AS log, r.seq AS seq, to_timestamp(r.time / 1000000000.0) AS time,
			` + text("r.subject") + ` AS subject, ` + text("r.header") + ` AS header, ` + text("r.payload") +
		` AS payload,
			r.size AS size, ` + names("l.label", "messages") + `
		FROM {records} r JOIN {logs} l ON l.no = r.log AND r.seq >= l.first`},
}
