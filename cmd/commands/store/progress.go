package store

import (
	"fmt"
	"io"
	"time"

	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/migrate/stan"
	"github.com/trellismq/trellis/plugins/store/transfer"
)

// bar shows the progress of a transfer on a terminal.
type bar struct {
	out   io.Writer
	shown bool
	last  time.Time
}

// barInterval is how often the bar is drawn.
const barInterval = 100 * time.Millisecond

func newBar(out io.Writer) *bar { return &bar{out: out, shown: terminal.Is(out)} }

// show draws the progress; it is called often.
func (b *bar) show(p transfer.Progress) {
	if !b.shown || time.Since(b.last) < barInterval {
		return
	}
	b.last = time.Now()
	part := float64(p.Records) / float64(max(p.Of, 1))
	fmt.Fprintf(b.out, "\r%s  %d of %d records  %s\x1b[K", terminal.Bar(part), p.Records, p.Of, p.Log)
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
