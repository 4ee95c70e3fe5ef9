package observe

import (
	"strings"
	"sync"
	"time"
)

// Limits on the log lines that a server keeps.
const (
	MaxLogLines     = 200 // per plugin
	maxLogLineBytes = 2048
	maxLoggedNames  = 256 // the plugin that has been silent the longest makes room
)

// LogLine is a line that a plugin, or the server about a plugin, has logged.
type LogLine struct {
	Time   time.Time `json:"time"`
	Server string    `json:"server,omitempty"`
	Plugin string    `json:"plugin"`
	Level  string    `json:"level"` // DEBUG, INFO, WARN or ERROR
	Text   string    `json:"text"`
}

// Logs keeps the latest log lines of each plugin. It is safe for concurrent use, and its zero value is empty.
type Logs struct {
	mu    sync.Mutex
	rings map[string]*logRing // by plugin
	added uint64              // lines of all plugins
}

type logRing struct {
	lines  []LogLine // line n is at index n % MaxLogLines
	count  uint64    // lines ever added
	latest uint64    // Logs.added at the latest of them
}

// Add keeps a line, and discards the plugin's oldest if there are too many.
func (l *Logs) Add(line LogLine) {
	if len(line.Text) > maxLogLineBytes {
		line.Text = line.Text[:maxLogLineBytes] + "..."
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	ring := l.rings[line.Plugin]
	if ring == nil {
		ring = l.addRing(line.Plugin)
	}
	if len(ring.lines) < MaxLogLines {
		ring.lines = append(ring.lines, line)
	} else {
		ring.lines[ring.count%MaxLogLines] = line
	}
	ring.count++
	l.added++
	ring.latest = l.added
}

func (l *Logs) addRing(plugin string) *logRing {
	if l.rings == nil {
		l.rings = make(map[string]*logRing)
	}
	if len(l.rings) == maxLoggedNames {
		var oldest string
		latest := l.added + 1
		for name, ring := range l.rings {
			if ring.latest < latest {
				oldest, latest = name, ring.latest
			}
		}
		delete(l.rings, oldest)
	}
	l.rings[plugin] = new(logRing)
	return l.rings[plugin]
}

// ForgetTenant discards the lines of all transforms that an account has deployed, or has tried to.
func (l *Logs) ForgetTenant(account string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for plugin := range l.rings {
		name, found := strings.CutPrefix(plugin, "transform/"+account+"/")
		if found && !strings.Contains(name, "/") { // otherwise it belongs to an account with a longer name
			delete(l.rings, plugin)
		}
	}
}

// Has reports whether a plugin has lines.
func (l *Logs) Has(plugin string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rings[plugin] != nil
}

// After returns a plugin's lines after a cursor, oldest first, the cursor for the next call, and the number of lines in
// between that are gone.
func (l *Logs) After(plugin string, cursor uint64) (lines []LogLine, next, lost uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ring := l.rings[plugin]
	if ring == nil {
		return nil, 0, 0
	}
	if cursor > ring.count { // the ring was discarded, and has begun again
		cursor = 0
	}
	first := max(cursor, ring.count-uint64(len(ring.lines)))
	for n := first; n < ring.count; n++ {
		lines = append(lines, ring.lines[n%MaxLogLines])
	}
	return lines, ring.count, first - cursor
}
