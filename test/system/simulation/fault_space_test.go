//go:build simulation

package simulation

import (
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&faults, action{name: "full disk", share: 0.25, run: fillDisk})

// The states of server.space.
const (
	roomy      int32 = iota
	nearlyFull       // no space is reported, but writes succeed
	full             // files cannot grow
)

func fillDisk(w *world, d dice) {
	s, state := w.atMoment(d, momentLimit, func(*server) {}), pick(d, nearlyFull, full)
	if !s.changeSpace(roomy, state) {
		return
	}
	defer s.excuse()()
	defer w.fault("full disk", "%s, completely: %t", s, state == full)()
	d.sleep(time.Second, 10*time.Second)
	s.changeSpace(state, roomy)
}

func (s *server) changeSpace(from, to int32) bool {
	changed := s.space.CompareAndSwap(from, to)
	if p := s.running(); changed && p != nil {
		p.disks.each(s.limit)
	}
	return changed
}

func (s *server) limit(medium *faulty.Disk) {
	medium.Heal()
	if s.space.Load() == full {
		medium.Limit(medium.Used())
	}
}

func (s *server) freeSpace() (capacity, free int64) {
	const size = 16 << 30
	if s.space.Load() != roomy {
		return size, 0
	}
	return size, size
}
