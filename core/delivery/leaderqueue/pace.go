package leaderqueue

import "time"

const (
	// A portion has about 900 small messages at least, and at most what a stream writes at once.
	minPortion, maxPortion = 256 << 10, 8 << 20
	// portionTime is how long a portion may keep a stream busy, beyond the latency of its store.
	portionTime = 150 * time.Millisecond
)

// Pace divides a backlog into portions, each of which is sent when the one before is stored. They are large enough to
// keep the store busy, and small enough that a publish behind one is soon answered. The zero value begins a backlog.
type Pace struct {
	portion int64
	latency time.Duration // of the latest portion of the smallest size
}

// Portion returns the size of the next portion in bytes.
func (p *Pace) Portion() int64 { return max(p.portion, minPortion) }

// NoteStored adapts the size to the time that it took to store a portion.
func (p *Pace) NoteStored(took time.Duration) {
	if p.Portion() == minPortion {
		p.latency = took
	}
	target := p.latency + p.latency/4 + portionTime // a slow store needs more room to grow
	growth := min(float64(target)/float64(max(took, 1)), 2)
	p.portion = min(int64(float64(p.Portion())*growth), maxPortion)
}
