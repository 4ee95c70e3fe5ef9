package store

import (
	"fmt"
	"io"
	"time"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/migration/stan"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

// bar shows the progress of a transfer on a terminal.
type bar struct {
	out   io.Writer
	shown bool
	lines bool // without a terminal, it prints a line now and then
	last  time.Time
}

// barInterval is how often the bar is drawn.
const barInterval = 100 * time.Millisecond

func newBar(out io.Writer) *bar { return &bar{out: out, shown: terminal.Is(out)} }

// newBarOrLines returns a bar that also shows in the log of a scheduled job.
func newBarOrLines(out io.Writer) *bar {
	if terminal.Is(out) {
		return newBar(out)
	}
	return &bar{out: out, lines: true, last: time.Now()}
}

// draw shows a share of the work; it is called often.
func (b *bar) draw(done, of uint64, format string, args ...any) {
	switch since := time.Since(b.last); {
	case b.shown && since >= barInterval:
		part := float64(done) / float64(max(of, 1))
		fmt.Fprintf(b.out, "\r%s  %s\x1b[K", terminal.Bar(part), fmt.Sprintf(format, args...))
	case b.lines && since >= progressLineInterval:
		fmt.Fprintln(b.out, printable.Line(fmt.Sprintf(format, args...)))
	default:
		return
	}
	b.last = time.Now()
}

// show draws the progress of a transfer.
func (b *bar) show(p transfer.Progress) {
	if b.shown || b.lines {
		b.draw(p.Records, p.Of, "%d of %d records  %s", p.Records, p.Of, p.Log)
	}
}

// check draws the progress of verifying a backup. Its total size is 0 if that is unknown.
func (b *bar) check(position, total int64) {
	if b.shown || b.lines {
		b.draw(uint64(min(position, total)), uint64(total), "checked %s", size(uint64(position)))
	}
}

// download draws how many bytes were written to it.
type download struct {
	bar         *bar
	done, total uint64
}

func (d *download) Write(p []byte) (int, error) {
	d.done += uint64(len(p))
	d.total = max(d.total, d.done)
	d.bar.draw(d.done, d.total, "%s of about %s", size(d.done), size(d.total))
	return len(p), nil
}

// stream draws how many messages of a stream are done.
func (b *bar) stream(name string, done, of uint64) {
	b.show(transfer.Progress{Log: name, Records: done, Of: of})
}

// channel draws the progress of an import from nats-streaming-server.
func (b *bar) channel(p stan.Progress) {
	if !b.shown || time.Since(b.last) < barInterval {
		return
	}
	b.last = time.Now()
	part := float64(p.Done) / float64(max(p.Total, 1))
	fmt.Fprintf(b.out, "\r%s  %d messages  %q\x1b[K", terminal.Bar(part), p.Messages, p.Channel)
}

// end removes the bar.
func (b *bar) end() {
	if b.shown {
		fmt.Fprint(b.out, "\r\x1b[K")
	}
}

// size formats a number of bytes.
func size(n uint64) string { return bytesize.Format(n) }
