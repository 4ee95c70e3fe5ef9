package vnet

import (
	"runtime/metrics"
	"time"
)

// SleepOwnTime waits until the process has computed or been idle for d. The time in which it waits for a processor does
// not count, so a watchdog that uses it is not tripped by a busy machine. It reports false if done is closed first.
// Call it outside the bubble.
func SleepOwnTime(d time.Duration, done <-chan struct{}) bool {
	const step = 100 * time.Millisecond
	for d > 0 {
		before := cpuTime()
		select {
		case <-time.After(step):
		case <-done:
			return false
		}
		if othersCompute() {
			d -= min(cpuTime()-before, step)
		} else {
			d -= step
		}
	}
	return true
}

// othersCompute reports whether any goroutine but the caller has a processor or wants one.
func othersCompute() bool {
	samples := []metrics.Sample{
		{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"},
	}
	metrics.Read(samples)
	return samples[0].Value.Uint64()+samples[1].Value.Uint64() > 1
}
