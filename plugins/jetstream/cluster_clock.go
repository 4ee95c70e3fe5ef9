package jetstream

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/internal/base/wait"
)

// clockInterval is how often a server reads the clock of each other one.
const clockInterval = 5 * time.Second

// clockResponse is a server's time, in Unix nanoseconds.
type clockResponse struct {
	Machine int64 `json:"machine"`
	// Agreed is its wall time if it knows at least two other clocks, and otherwise 0.
	Agreed int64 `json:"agreed,omitempty"`
}

// clockReading is a response with the steady time at which it was given.
type clockReading struct {
	clockResponse
	at int64
}

// peerClocks lets the servers outvote a wrong clock, so that a new leader does not take it for elapsed time. The last
// reading of a server that is down still counts.
type peerClocks struct {
	mu       sync.Mutex
	readings map[string]clockReading // by server
	outvoted bool                    // the log says that this server's clock is wrong
}

func (c *cluster) tellTime(context.Context, *struct{}) clockResponse {
	c.clocks.mu.Lock()
	defer c.clocks.mu.Unlock()
	response := clockResponse{Machine: c.js.Clock.Now().UnixNano()}
	if len(c.clocks.readings) >= 2 {
		response.Agreed = c.js.env.Time.Wall().UnixNano()
	}
	return response
}

func (c *cluster) watchClocks(ctx context.Context) {
	for wait.Sleep(ctx, tickInterval) {
		c.compareClocks(ctx)
	}
}

// compareClocks renews the readings that are missing or old.
func (c *cluster) compareClocks(ctx context.Context) {
	members := make(map[string]bool)
	var calls sync.WaitGroup
	for _, server := range c.Meta.Servers() {
		members[server.Name] = true
		if server.Name != c.name && c.online(server.Name) && c.needsClockOf(server.Name) {
			calls.Go(func() { c.readClock(ctx, server.Name) })
		}
	}
	calls.Wait()

	p, own := &c.clocks, c.js.env.Time
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.readings, func(server string, _ clockReading) bool { return !members[server] })
	own.SetPeers(p.offsetsLocked())
	correction := own.Correction()
	if correction != 0 && !p.outvoted {
		c.js.Log.Warn("This server's clock differs from those of most others, so streams use their time",
			"ahead", -correction.Round(time.Millisecond))
	}
	p.outvoted = correction != 0
}

func (c *cluster) needsClockOf(server string) bool {
	c.clocks.mu.Lock()
	defer c.clocks.mu.Unlock()
	last, known := c.clocks.readings[server]
	return !known || c.js.env.Now()-last.at >= int64(clockInterval)
}

// readClock ignores a response that is too slow to tell the time.
func (c *cluster) readClock(ctx context.Context, server string) {
	ctx, cancel := context.WithTimeout(ctx, timebase.MaxSkew)
	defer cancel()
	asked := c.js.env.Now()
	response, err := c.calls.clock.Call(ctx, server, new(struct{}))
	took := c.js.env.Now() - asked
	if err != nil || took > int64(timebase.MaxSkew) {
		return
	}
	c.clocks.mu.Lock()
	defer c.clocks.mu.Unlock()
	c.clocks.readings[server] = clockReading{response, asked + took/2}
}

func (p *peerClocks) offsetsLocked() (offsets []time.Duration) {
	for _, r := range p.readings {
		if len(p.readings) == 1 && r.Agreed != 0 { // it speaks for the servers that this one has not reached
			agreed := time.Duration(r.Agreed - r.at)
			return []time.Duration{agreed, agreed}
		}
		offsets = append(offsets, time.Duration(r.Machine-r.at))
	}
	return offsets
}
