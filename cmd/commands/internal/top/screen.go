package top

import (
	"context"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
)

// ANSI control sequences.
const (
	enterScreen = "\x1b[?1049h\x1b[?25l" // alternate screen, hidden cursor
	leaveScreen = "\x1b[?25h\x1b[?1049l"
	toTop       = "\x1b[H"
	clearLine   = "\x1b[K"
	clearBelow  = "\x1b[J"
)

// screen draws on a terminal.
type screen struct {
	out   io.Writer
	panel *panel
	shown *snapshot
	// failure is the error of the latest poll.
	failure error
}

// watch shows a server until the user quits, ctx ends or it has refreshed the given number of times; 0 means no limit.
// A failure of the first poll is returned. Later failures are shown and retried.
func watch(
	ctx context.Context, in *os.File, out io.Writer, s *source, p *panel, interval time.Duration, times int,
) error {
	first, err := s.poll(ctx, p.query)
	if err != nil {
		return err
	}
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return err
	}
	defer func() {
		io.WriteString(out, leaveScreen)
		term.Restore(int(in.Fd()), before)
	}()
	io.WriteString(out, enterScreen)
	sc := &screen{out: out, panel: p, shown: first}
	keys := keysOf(in)
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for refreshes := 1; ; {
		sc.draw()
		if refreshes == times {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			sc.refresh(ctx, s)
			refreshes++
		case key, open := <-keys:
			if !open {
				return nil
			}
			switch p.press(key) {
			case quit:
				return nil
			case reload:
				sc.refresh(ctx, s)
			}
		}
	}
}

// keysOf returns a channel of typed bytes, which closes at the end of the input. Its goroutine runs until then, or
// until the program exits.
func keysOf(in io.Reader) <-chan byte {
	keys := make(chan byte)
	go func() {
		defer close(keys)
		for buffer := make([]byte, 64); ; {
			n, err := in.Read(buffer)
			for _, key := range buffer[:n] {
				keys <- key
			}
			if err != nil {
				return
			}
		}
	}()
	return keys
}

func (s *screen) refresh(ctx context.Context, from *source) {
	snap, err := from.poll(ctx, s.panel.query)
	s.failure = err
	if err == nil {
		s.shown = snap
	}
}

// draw fills the screen.
func (s *screen) draw() {
	width, height, ok := terminal.Size(s.out)
	if !ok {
		width, height = 80, 24
	}
	lines := strings.Split(s.text(), "\n")
	lines = lines[:min(len(lines), height)]
	var frame strings.Builder
	frame.WriteString(toTop)
	for i, line := range lines {
		if i > 0 {
			frame.WriteString("\r\n")
		}
		if runes := []rune(line); len(runes) > width {
			line = string(runes[:width])
		}
		frame.WriteString(line + clearLine)
	}
	frame.WriteString(clearBelow)
	io.WriteString(s.out, frame.String())
}

// text returns the screen's contents.
func (s *screen) text() string {
	p := s.panel
	if p.mode == helping {
		return help()
	}
	var text strings.Builder
	// Writing to a strings.Builder cannot fail.
	_ = p.view.write(&text, s.shown, p.query)
	line := p.line()
	if line == "" && s.failure != nil {
		line = s.failure.Error()
	}
	head, list, _ := strings.Cut(text.String(), "\n\n")
	return head + "\n" + line + "\n" + strings.TrimSuffix(list, "\n")
}
