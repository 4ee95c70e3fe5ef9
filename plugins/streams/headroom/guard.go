package headroom

import (
	"github.com/trellismq/trellis/internal/base/diskspace"
)

const (
	// maxGrowth is the most space, in bytes, that a file leaves for the growth of streams.
	maxGrowth = 1 << 30
	// checkInterval is how many bytes a guard lets through between two measurements.
	checkInterval = 256 << 10
)

// Guard keeps a growing file out of the server's room. The zero value allows everything.
type Guard struct {
	path      string // of the server's data; empty if the file is on another disk
	keep      int64
	written   int64
	allowance int64 // may be written before the next measurement
}

// Guard returns the guard for a file that exists.
func (all Disks) Guard(file string) *Guard {
	g := new(Guard)
	for _, d := range all {
		capacity, _ := diskspace.Of(d.Path)
		growth := min(capacity/10, maxGrowth)
		keep := growth + d.reserve(capacity, growth)
		if keep > g.keep && capacity > 0 && sameDisk(d.Path, file) {
			g.path = d.Path
			g.keep = keep
		}
	}
	return g
}

// Check returns a [*SpaceError] if the file cannot grow by size bytes.
func (g *Guard) Check(size int64) error {
	if g.path == "" {
		return nil
	}
	_, free := diskspace.Of(g.path)
	if free-size < g.keep {
		return &SpaceError{Path: g.path, Free: free + g.written, Needed: g.written + size, Reserve: g.keep}
	}
	g.allowance = min(free-g.keep, checkInterval)
	return nil
}

// Admit is Check for bytes that are about to be written. It is cheap.
func (g *Guard) Admit(size int) error {
	if g.allowance < int64(size) {
		if err := g.Check(int64(size)); err != nil {
			return err
		}
	}
	g.allowance -= int64(size)
	g.written += int64(size)
	return nil
}
