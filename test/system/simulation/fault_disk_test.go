//go:build simulation

package simulation

import (
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&faults,
	diskAction("full disk", nearlyFull, full),
	diskAction("I/O error", failingReads, failingWrites),
)

// The values of server.diskState.
const (
	working    int32 = iota
	nearlyFull       // no space is reported, but writes succeed
	full             // files cannot grow
	failingReads
	failingWrites
)

var diskStates = [...]string{"working", "nearly full", "full", "failing reads", "failing writes"}

func diskAction(name string, states ...int32) action {
	return action{name: name, share: 0.25, run: func(w *world, d dice) {
		s, state := w.atMoment(d, func(*server) {}), pick(d, states...)
		defer s.excuse()()
		if !s.changeDisk(working, state) {
			return
		}
		defer w.fault(name, "%s, %s", s, diskStates[state])()
		d.sleep(time.Second, 10*time.Second)
		s.changeDisk(state, working)
	}}
}

func (s *server) changeDisk(from, to int32) bool {
	swapped := s.diskState.CompareAndSwap(from, to)
	if p := s.running(); swapped && p != nil {
		p.disks.each(s.applyDiskState)
	}
	return swapped
}

func (s *server) applyDiskState(medium *faulty.Disk) {
	medium.Heal()
	switch s.diskState.Load() {
	case full:
		medium.Limit(medium.Used())
	case failingReads:
		medium.Inject(faulty.Fault{Kind: faulty.Read})
	case failingWrites:
		medium.Inject(faulty.Fault{Kind: faulty.Write})
	}
}

func (s *server) freeSpace() (capacity, free int64) {
	const size = 16 << 30
	if state := s.diskState.Load(); state == nearlyFull || state == full {
		return size, 0
	}
	return size, size
}
