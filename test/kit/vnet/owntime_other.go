//go:build !unix

package vnet

import "time"

var started = time.Now()

// cpuTime returns the real time since the start, as if the process always had a processor.
func cpuTime() time.Duration { return time.Since(started) }
