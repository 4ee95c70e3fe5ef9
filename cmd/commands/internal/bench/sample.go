package bench

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// sample holds the results of one client, or of all clients of a role.
type sample struct {
	role     string
	client   int // from 1; 0 for all
	messages int64
	bytes    int64
	began    time.Time
	ended    time.Time
	// latencies in nanoseconds, nil when they were not measured.
	latencies *hdrhistogram.Histogram
}

func (s sample) took() time.Duration { return s.ended.Sub(s.began) }

// messageRate and byteRate are per second.
func (s sample) messageRate() float64 { return float64(s.messages) / s.seconds() }
func (s sample) byteRate() float64    { return float64(s.bytes) / s.seconds() }

// seconds is never 0, so that rates are finite.
func (s sample) seconds() float64 { return max(s.took(), time.Nanosecond).Seconds() }

// percentiles lists the reported percentiles.
var percentiles = []float64{50, 90, 99, 99.9, 100}

// latency returns a percentile.
func (s sample) latency(percent float64) time.Duration {
	return time.Duration(s.latencies.ValueAtQuantile(percent))
}

// totals returns one sample for each role, in order of appearance. It lasts from the start of the role's first client
// to the end of its last.
func totals(samples []sample) []sample {
	var all []sample
	for _, s := range samples {
		i := 0
		for i < len(all) && all[i].role != s.role {
			i++
		}
		if i == len(all) {
			all = append(all, sample{role: s.role, began: s.began, ended: s.ended})
		}
		all[i].add(s)
	}
	return all
}

func (s *sample) add(other sample) {
	s.messages += other.messages
	s.bytes += other.bytes
	if other.began.Before(s.began) {
		s.began = other.began
	}
	if other.ended.After(s.ended) {
		s.ended = other.ended
	}
	if other.latencies == nil {
		return
	}
	if s.latencies == nil {
		s.latencies = newHistogram()
	}
	s.latencies.Merge(other.latencies)
}
