package testreport

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
)

// maxLines is the number of the last lines of a log that are shown.
const maxLines = 100

// When says whether a test shows the driver's log.
type When int

const (
	// OnFailure is for checks that repeat the cases.
	OnFailure When = iota
	// OnFailureOrVerbose also shows the log with -v.
	OnFailureOrVerbose
)

// ShowLog returns a host like h whose log, with its debug lines, is shown when the test ends.
func ShowLog(t testing.TB, h *conformance.Host, when When) host.Host {
	lines := new(tail)
	t.Cleanup(func() {
		if text := lines.String(); text != "" && (when == OnFailureOrVerbose || t.Failed()) {
			fmt.Fprintf(t.Output(), "the plugin's log:\n%s", text)
		}
	})
	shown := slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: withoutTime})
	return loggingHost{h, slog.New(slog.NewMultiHandler(h.Log().Handler(), shown))}
}

func withoutTime(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

type loggingHost struct {
	*conformance.Host
	log *slog.Logger
}

func (h loggingHost) Log() *slog.Logger { return h.log }

// tail keeps the last lines of a log.
type tail struct {
	mu      sync.Mutex // guards all below
	lines   []string
	omitted int
}

func (l *tail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, "  "+string(line))
	if len(l.lines) > maxLines {
		l.lines = l.lines[1:]
		l.omitted++
	}
	return len(line), nil
}

func (l *tail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := strings.Join(l.lines, "")
	if l.omitted > 0 {
		return fmt.Sprintf("  (%d earlier lines)\n%s", l.omitted, text)
	}
	return text
}
