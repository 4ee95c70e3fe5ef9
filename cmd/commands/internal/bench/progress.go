package bench

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
)

// refresh is how often the bar is drawn.
const refresh = 100 * time.Millisecond

// progress draws a progress bar on a terminal. Without a terminal it only counts. add is safe for concurrent use.
type progress struct {
	out   io.Writer // nil: no bar
	want  int64
	done  atomic.Int64
	began time.Time
	quit  chan struct{}
	drawn sync.WaitGroup
}

func newProgress(out io.Writer, wanted bool) *progress {
	p := &progress{quit: make(chan struct{})}
	if wanted && terminal.Is(out) {
		p.out = out
	}
	return p
}

// expect adds to the total number of messages. It is called before start.
func (p *progress) expect(messages int) { p.want += int64(messages) }

func (p *progress) add(messages int) { p.done.Add(int64(messages)) }

func (p *progress) start() {
	if p.out == nil {
		return
	}
	p.began = time.Now()
	p.drawn.Go(func() {
		ticker := time.NewTicker(refresh)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				fmt.Fprintf(p.out, "\r%s\x1b[K", p.text(time.Since(p.began)))
			case <-p.quit:
				fmt.Fprint(p.out, "\r\x1b[K")
				return
			}
		}
	})
}

// stop removes the bar.
func (p *progress) stop() {
	close(p.quit)
	p.drawn.Wait()
}

// text renders the bar for the elapsed time.
func (p *progress) text(passed time.Duration) string {
	done := p.done.Load()
	part := float64(done) / float64(max(p.want, 1))
	return fmt.Sprintf("%s  %.0f msgs/s", terminal.Bar(part), float64(done)/max(passed.Seconds(), 1e-9))
}
