package top

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/trellismq/trellis/internal/base/printable"
)

// view holds the display settings.
type view struct {
	raw       bool // plain numbers
	lookup    bool // names of hosts instead of addresses
	delimiter string
	names     map[string]string // of hosts that were looked up, by address
}

// write prints a snapshot.
func (v *view) write(w io.Writer, s *snapshot, q query) error {
	out := cellWriter{delimiter: v.delimiter, plain: w, table: tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
	v.head(&out, s)
	out.text("")
	if s.server.Cluster.Port != 0 {
		v.cluster(&out, s)
		if err := out.flush(); err != nil {
			return err
		}
		out.text("")
	}
	v.list(&out, s, q)
	return out.flush()
}

// head prints the server's summary.
func (v *view) head(out *cellWriter, s *snapshot) {
	srv := &s.server
	out.text("NATS server version", srv.Version, fmt.Sprintf("(uptime: %s)", srv.Uptime), srv.Name)
	out.text("Server:")
	out.text("  Load:", "CPU:", fmt.Sprintf(" %.1f%% ", srv.CPU), "Memory:", v.size(srv.Memory)+" ", "Slow Consumers:",
		strconv.FormatInt(srv.SlowConsumers, 10))
	out.text("  In:  ", "Msgs:", v.size(srv.InMsgs)+" ", "Bytes:", v.size(srv.InBytes)+" ",
		"Msgs/Sec:", fmt.Sprintf("%.1f ", s.inMsgRate), "Bytes/Sec:", v.size(int64(s.inByteRate)))
	out.text("  Out: ", "Msgs:", v.size(srv.OutMsgs)+" ", "Bytes:", v.size(srv.OutBytes)+" ",
		"Msgs/Sec:", fmt.Sprintf("%.1f ", s.outMsgRate), "Bytes/Sec:", v.size(int64(s.outByteRate)))
}

var columns = []string{
	"HOST", "CID", "NAME", "SUBS", "PENDING", "MSGS_TO", "MSGS_FROM", "BYTES_TO", "BYTES_FROM", "LANG", "VERSION",
	"UPTIME", "LAST ACTIVITY",
}

// list prints the connections.
func (v *view) list(out *cellWriter, s *snapshot, q query) {
	number := strconv.Itoa(s.connections.Number)
	if s.connections.Total > s.connections.Number {
		number += " of " + strconv.Itoa(s.connections.Total)
	}
	out.text("Connections:", number)
	heading := columns
	if q.subscriptions {
		heading = append(heading[:len(heading):len(heading)], "SUBSCRIPTIONS")
	}
	out.row(heading)
	for _, c := range s.connections.List {
		row := []string{
			v.host(c), strconv.FormatUint(c.CID, 10), shown(c.Name), strconv.Itoa(c.Subscriptions),
			v.size(c.Pending),
			v.size(c.OutMsgs), v.size(c.InMsgs), v.size(c.OutBytes), v.size(c.InBytes),
			shown(c.Language), shown(c.Version), c.Uptime, formatTime(c.LastActivity),
		}
		if q.subscriptions {
			row = append(row, shown(strings.Join(c.SubscriptionList, ", ")))
		}
		out.row(row)
	}
}

// host returns the client's host and port.
func (v *view) host(c connection) string {
	host := c.IP
	if v.lookup {
		name, known := v.names[c.IP]
		if !known {
			name = lookUp(c.IP)
			v.names[c.IP] = name
		}
		host = name
	}
	return net.JoinHostPort(host, strconv.Itoa(c.Port))
}

// lookUp returns the name of an address, or the address.
func lookUp(address string) string {
	const timeout = 500 * time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	names, err := net.DefaultResolver.LookupAddr(ctx, address)
	if err != nil || len(names) == 0 {
		return address
	}
	return strings.TrimSuffix(names[0], ".")
}

// size shows a number with a suffix for powers of 1024.
func (v *view) size(n int64) string {
	const step = 1024
	if v.raw || n < step {
		return strconv.FormatInt(n, 10)
	}
	f := float64(n)
	suffix := ""
	for _, suffix = range []string{"K", "M", "G", "T"} {
		f /= step
		if f < step {
			break
		}
	}
	return fmt.Sprintf("%.1f%s", f, suffix)
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05")
}

// shown replaces control characters, so that a client's name cannot control the terminal.
func shown(text string) string {
	return printable.Replace(text, '?')
}

// cellWriter prints lines of cells, aligned or with a delimiter between them.
type cellWriter struct {
	delimiter string
	plain     io.Writer
	table     *tabwriter.Writer
}

// text prints cells that are not aligned with those of other lines.
func (c *cellWriter) text(cells ...string) {
	if c.delimiter == "" {
		fmt.Fprintln(c.plain, strings.TrimRight(strings.Join(cells, " "), " "))
		return
	}
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	fmt.Fprintln(c.plain, strings.Join(cells, c.delimiter))
}

// row prints a line of the table.
func (c *cellWriter) row(cells []string) {
	if c.delimiter == "" {
		fmt.Fprintf(c.table, "  %s\n", strings.Join(cells, "\t"))
		return
	}
	fmt.Fprintln(c.plain, strings.Join(cells, c.delimiter))
}

func (c *cellWriter) flush() error { return c.table.Flush() }
