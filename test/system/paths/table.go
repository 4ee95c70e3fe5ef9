package paths

import (
	"maps"
	"strings"
	"testing"
)

// path is a row of the table: a way into a server and a way out of it, of which one is under test.
type path struct {
	send    sender
	receive receiver
	// out is set if the way out is under test. The permissions of the receiver then count, not those of the sender.
	out bool
	// stream, if set, replaces a receiver that stores nothing in the check of ingest.
	stream receiver
	// entry is the sender's server, if the receiver is on another.
	entry place
	// exempt has the rules that do not apply, with the reasons. All others are checked.
	exempt exemptions
}

type exemptions map[rule]string

func all(parts ...exemptions) exemptions {
	merged := make(exemptions)
	for _, part := range parts {
		maps.Copy(merged, part)
	}
	return merged
}

// crossing exempts from both hooks between accounts.
func crossing(reason string) exemptions { return exemptions{onExport: reason, onImport: reason} }

var outbound = exemptions{size: "the limit applies where a message enters"}

func cellID(row string, r rule) string { return strings.ReplaceAll(row, " ", "_") + "-" + string(r) }

// checkTable checks each cell of the rows in a parallel subtest.
func checkTable(t *testing.T, rows map[string]path) {
	for row, p := range rows {
		for _, r := range rules {
			if reason := p.exempt[r]; reason != "" {
				t.Logf("%s: %s does not apply: %s", row, r, reason)
				continue
			}
			t.Run(row+"/"+string(r), func(t *testing.T) {
				t.Parallel()
				cell{t, cellID(row, r)}.check(p, r)
			})
		}
	}
}
