package bench

import (
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// printTable prints a line for each role and, where a role has several clients,
// one for each of them.
func printTable(w io.Writer, samples []sample) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	timed := slices.ContainsFunc(samples, func(s sample) bool { return s.latencies != nil })
	heading := []string{"ROLE", "CLIENT", "MSGS", "TIME", "MSGS/S", "MIB/S"}
	if timed {
		heading = append(heading, "P50", "P90", "P99", "P99.9", "MAX")
	}
	line := func(cells []string) { fmt.Fprintf(t, "%s\t\n", strings.Join(cells, "\t")) }
	line(heading)
	for _, total := range totals(samples) {
		var clients []sample
		for _, s := range samples {
			if s.role == total.role {
				clients = append(clients, s)
			}
		}
		if len(clients) > 1 {
			for _, s := range clients {
				line(cells(s))
			}
		}
		line(cells(total))
	}
	return t.Flush()
}

func cells(s sample) []string {
	const mebibyte = 1 << 20
	row := []string{
		s.role, clientName(s),
		strconv.FormatInt(s.messages, 10),
		rounded(s.took()),
		strconv.FormatFloat(s.messageRate(), 'f', 0, 64),
		strconv.FormatFloat(s.byteRate()/mebibyte, 'f', 2, 64),
	}
	if s.latencies == nil {
		return row
	}
	for _, p := range percentiles {
		row = append(row, rounded(s.latency(p)))
	}
	return row
}

func clientName(s sample) string {
	if s.client == 0 {
		return "all"
	}
	return strconv.Itoa(s.client)
}

// rounded formats a duration with a precision that suits its size.
func rounded(d time.Duration) string {
	switch {
	case d >= time.Second:
		d = d.Round(time.Millisecond)
	case d >= time.Millisecond:
		d = d.Round(time.Microsecond)
	default:
		d = d.Round(100 * time.Nanosecond)
	}
	return d.String()
}

// csvHeading names the columns: durations in seconds, latencies in microseconds.
var csvHeading = []string{
	"role", "client", "msgs", "bytes", "seconds", "msgs_per_second", "bytes_per_second",
	"p50_us", "p90_us", "p99_us", "p99.9_us", "max_us",
}

// writeCSV writes a record for each client, and one for all of a role. Latencies
// that were not measured are empty.
func writeCSV(w io.Writer, samples []sample) error {
	c := csv.NewWriter(w)
	// c.Error reports any error of Write.
	_ = c.Write(csvHeading)
	for _, s := range slices.Concat(samples, totals(samples)) {
		_ = c.Write(record(s))
	}
	c.Flush()
	return c.Error()
}

func record(s sample) []string {
	fields := []string{
		s.role, clientName(s),
		strconv.FormatInt(s.messages, 10),
		strconv.FormatInt(s.bytes, 10),
		strconv.FormatFloat(s.took().Seconds(), 'f', 6, 64),
		strconv.FormatFloat(s.messageRate(), 'f', 1, 64),
		strconv.FormatFloat(s.byteRate(), 'f', 1, 64),
	}
	for _, p := range percentiles {
		text := ""
		if s.latencies != nil {
			text = strconv.FormatFloat(float64(s.latency(p))/float64(time.Microsecond), 'f', 1, 64)
		}
		fields = append(fields, text)
	}
	return fields
}
