package mysql

import "github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"

// names are the columns account and stream, from a label "KIND ACCOUNT/STREAM PART" whose part matches a pattern. Like
// the names themselves, they are case-sensitive.
func names(label, part string) string {
	tail, blank := "SUBSTRING_INDEX("+label+", '/', -1)", "LOCATE(' ', "+label+")"
	column := func(bytes, name string) string {
		return "CONVERT(CASE WHEN " + label + " LIKE '% %/% " + part + "' THEN " + bytes + " END USING utf8mb4) " +
			"COLLATE utf8mb4_bin AS " + name
	}
	account := "SUBSTRING(" + label + ", " + blank + " + 1, LENGTH(" + label + ") - LENGTH(" + tail + ") - 1 - " +
		blank + ")"
	return column(account, "account") + ", " + column("SUBSTRING_INDEX("+tail+", ' ', 1)", "stream")
}

// view tries CREATE first, since replacing needs the privilege DROP even if there is nothing to replace.
func view(definition string) rowstore.View {
	return rowstore.View{Create: "CREATE VIEW " + definition, Replace: "CREATE OR REPLACE VIEW " + definition}
}

// views are described in docs/guides/storage/sql.md.
var views = []rowstore.View{
	view(`{log_states} AS
		SELECT no, CONVERT(label USING utf8mb4) AS log, LOWER(HEX(id)) AS id, first, last, count, bytes,
			` + names("label", "%") + `
		FROM {logs}`),
	{Create: `CREATE VIEW {document_texts} AS
		SELECT CONVERT(name USING utf8mb4) AS name, revision, CONVERT(value USING utf8mb4) AS value,
				LENGTH(value) AS size
		FROM {documents}`},
	view(`{messages} AS
		SELECT CONVERT(l.label USING utf8mb4) AS log, r.seq AS seq,
			CONCAT(DATE_FORMAT(DATE_ADD('1970-01-01', INTERVAL r.time DIV 1000000000 SECOND), '%Y-%m-%dT%H:%i:%s.'),
				LPAD(MOD(r.time, 1000000000), 9, '0'), 'Z') AS time,
			CONVERT(r.subject USING utf8mb4) AS subject, CONVERT(r.header USING utf8mb4) AS header,
			CONVERT(r.payload USING utf8mb4) AS payload, r.size AS size, ` + names("l.label", "messages") + `
		FROM {records} r JOIN {logs} l ON l.no = r.log AND r.seq >= l.first`),
}
