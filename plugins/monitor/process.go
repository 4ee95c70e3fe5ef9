package monitor

import (
	"math"
	"sync"
	"time"
)

// process measures the server's CPU usage.
type process struct {
	mu      sync.Mutex
	at      time.Time     // of the last sample
	used    time.Duration // processor time then
	percent float64       // between the last two samples
}

// minSampleTime is the shortest interval over which CPU usage is measured.
const minSampleTime = time.Second

func (p *process) start(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, p.used = now, processorTime()
}

// cpu returns the CPU usage in percent of one core, to one decimal. It is measured since the previous sample, over at
// least a second.
func (p *process) cpu(now time.Time) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if wall := now.Sub(p.at); wall >= minSampleTime {
		used := processorTime()
		p.percent = math.Round(1000*float64(used-p.used)/float64(wall)) / 10
		p.at, p.used = now, used
	}
	return p.percent
}
