package plugin

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/plugins/host/observe"
)

const (
	statusWidth = 100
	columnGap   = 2
	// minShortened is the width below which no cell is shortened, and minLocation that of a location: "deployed:v1".
	minShortened, minLocation = 8, 11
	// digestDigits is as many as "plugin deploy" and "plugin history" print.
	digestDigits = 12
)

// The columns of the status table.
const (
	nameColumn = iota
	runtimeColumn
	stateColumn
	restartsColumn
	locationColumn
	serverColumn
	versionColumn
	digestColumn
	timeColumn
	statusColumns
)

type statusRow [statusColumns]string

var statusHeader = statusRow{
	"NAME", "RUNTIME", "STATE", "RESTARTS", "LOCATION", "SERVER", "VERSION", "DIGEST", "TIME",
}

// printStatus prints a row for each plugin of each server, and one for a server without any.
func printStatus(w io.Writer, status *observe.Response) error {
	rows := append([]statusRow{statusHeader}, statusRows(status)...)
	for i, row := range rows {
		for column, cell := range row {
			rows[i][column] = observe.Text(cmp.Or(cell, "-"))
		}
	}
	widths := fitColumns(rows)
	table := tabwriter.NewWriter(w, 0, 0, columnGap, ' ', 0)
	for _, row := range rows {
		for column, cell := range row {
			row[column] = shorten(cell, widths[column])
		}
		fmt.Fprintln(table, strings.Join(row[:], "\t"))
	}
	return table.Flush()
}

func statusRows(status *observe.Response) []statusRow {
	var rows, bare []statusRow
	for _, s := range status.Servers {
		for _, p := range s.Plugins {
			row := statusRow{
				nameColumn: p.Name, runtimeColumn: p.Runtime, stateColumn: p.State,
				restartsColumn: fmt.Sprint(p.Restarts), locationColumn: p.Location, serverColumn: s.Server,
				versionColumn: p.Version, digestColumn: fmt.Sprintf("%.*s", digestDigits, p.SHA256),
				timeColumn: roundedTime(time.Duration(p.MessageTime)),
			}
			if p.Deployed > 0 {
				row[locationColumn] = fmt.Sprintf("deployed:v%d", p.Deployed)
			}
			rows = append(rows, row)
		}
		if len(s.Plugins) == 0 {
			row := statusRow{serverColumn: s.Server}
			if s.Error != "" {
				row[stateColumn] = "unknown"
			}
			bare = append(bare, row)
		}
	}
	slices.SortStableFunc(rows, func(a, b statusRow) int { return strings.Compare(a[nameColumn], b[nameColumn]) })
	return append(rows, bare...)
}

// roundedTime returns a time with three significant digits, or "" for 0.
func roundedTime(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	unit := time.Nanosecond
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit).String()
}

// fitColumns returns the width of each column. Names stay whole, because other commands take them as arguments.
func fitColumns(rows []statusRow) (widths [statusColumns]int) {
	total := columnGap * (statusColumns - 1)
	for column := range widths {
		for _, row := range rows {
			widths[column] = max(widths[column], utf8.RuneCountInString(row[column]))
		}
		total += widths[column]
	}
	flexible := []int{serverColumn, versionColumn, locationColumn}
	for range total - statusWidth {
		if widths[locationColumn] <= minLocation {
			flexible = []int{serverColumn, versionColumn}
		}
		widest := slices.MaxFunc(flexible, func(a, b int) int { return cmp.Compare(widths[a], widths[b]) })
		if widths[widest] <= minShortened {
			break
		}
		widths[widest]--
	}
	return widths
}

// shorten keeps the end of a text, where paths and the names of servers differ.
func shorten(text string, width int) string {
	const ellipsis = "..."
	runes := []rune(text)
	if len(runes) <= width {
		return text
	}
	return ellipsis + string(runes[len(runes)-width+len(ellipsis):])
}
