//go:build simulation

package simulation

import (
	"regexp"
	"strconv"
	"sync"
)

// streamCauses are the causes of drops that excuse a missing message. Those of connections include system traffic, so
// any restart would excuse a loss.
const streamCauses = `(?P<cause>no_leader|stream_closed|stream_refused|inbox_full|publish_failed)`

// A process gives its total for a cause in /metrics, in warnings, and as it exits.
var (
	dropMetric  = regexp.MustCompile(`gnatsd_dropped_messages_total\{cause="` + streamCauses + `".*\} (?P<total>\d+)`)
	dropWarning = regexp.MustCompile(`\(cause ` + streamCauses + `, (?P<total>\d+) on this server so far\)`)
	dropSummary = regexp.MustCompile(`has dropped (?P<total>\d+) messages in all with cause ` + streamCauses)
)

// dropCounts holds what each process has counted as dropped. It is safe for concurrent use.
type dropCounts struct {
	mu     sync.Mutex
	totals map[dropCounter]int
}

type dropCounter struct {
	process *process
	cause   string
}

func (c *dropCounts) readLog(p *process, line []byte) {
	c.read(p, dropWarning, line)
	c.read(p, dropSummary, line)
}

func (c *dropCounts) read(p *process, pattern *regexp.Regexp, text []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.totals == nil {
		c.totals = make(map[dropCounter]int)
	}
	for _, match := range pattern.FindAllSubmatch(text, -1) {
		total, err := strconv.Atoi(string(match[pattern.SubexpIndex("total")]))
		must(err)
		counter := dropCounter{p, string(match[pattern.SubexpIndex("cause")])}
		c.totals[counter] = max(c.totals[counter], total)
	}
}

// droppedMessages returns the sum over all processes of the run so far. All servers must be running.
func (w *world) droppedMessages() (sum int) {
	for _, s := range w.servers {
		metrics, err := s.get("/metrics")
		must(err)
		w.drops.read(s.running(), dropMetric, metrics)
	}
	w.drops.mu.Lock()
	defer w.drops.mu.Unlock()
	for _, total := range w.drops.totals {
		sum += total
	}
	return sum
}
