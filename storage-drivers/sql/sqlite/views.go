package sqlite

import "github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"

// names are the columns account and stream, from a label "KIND ACCOUNT/STREAM PART" whose part matches a pattern.
func names(label, part string) string {
	text := "CAST(" + label + " AS TEXT)"
	head := "rtrim(" + text + ", replace(" + text + ", '/', ''))" // up to the last slash
	tail, blank := "substr("+text+", length("+head+") + 1)", "instr("+text+", ' ')"
	when := "CASE WHEN " + text + " GLOB '* */* " + part + "' THEN "
	return when + "substr(" + text + ", " + blank + " + 1, length(" + head + ") - " + blank + " - 1) END AS account, " +
		when + "substr(" + tail + ", 1, instr(" + tail + ", ' ') - 1) END AS stream"
}

func view(name, query string) rowstore.View {
	return rowstore.View{Create: "DROP VIEW IF EXISTS " + name + "; CREATE VIEW " + name + " AS " + query}
}

// views are described in docs/guides/storage/sql.md. CROSS JOIN makes SQLite look for the log first, and not go
// through all records.
var views = []rowstore.View{
	view("{log_states}", `
		SELECT no, CAST(label AS TEXT) AS log, lower(hex(id)) AS id, first, last, count, bytes, `+names("label", "*")+`
		FROM {logs}`),
	view("{document_texts}", `
		SELECT CAST(name AS TEXT) AS name, revision, CAST(value AS TEXT) AS value, length(value) AS size
		FROM {documents}`),
	view("{messages}", `
		SELECT CAST(l.label AS TEXT) AS log, r.seq AS seq,
			strftime('%Y-%m-%dT%H:%M:%S', r.time / 1000000000, 'unixepoch') ||
				printf('.%09dZ', r.time % 1000000000) AS time,
			CAST(r.subject AS TEXT) AS subject, CAST(r.header AS TEXT) AS header, CAST(r.payload AS TEXT) AS payload,
			r.size AS size, `+names("l.label", "messages")+`
		FROM {logs} l CROSS JOIN {records} r ON l.no = r.log AND r.seq >= l.first`),
}
