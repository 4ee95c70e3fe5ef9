package monitor

import "runtime"

// pacer yields during long work, so that deliveries get a processor within a fraction of a millisecond, even with few
// cores and frequent requests.
type pacer struct {
	every int // steps between yields
	steps int
	alone bool // GOMAXPROCS is 1
}

// The number of steps of each kind that take a fraction of a millisecond.
const (
	perConnection = 32
	perGlance     = 1024
	perClearing   = 1024
	perComparison = 2048
)

func newPacer(every int) *pacer {
	return &pacer{every: every, alone: runtime.GOMAXPROCS(0) == 1}
}

// step is called for each step of the work. It calls runtime.Gosched only with a single thread. With more, each call
// wakes another thread and moves the work there, which delays deliveries more than the work does.
func (p *pacer) step() {
	p.steps++
	if p.steps%p.every != 0 {
		return
	}
	yieldProcessor()
	if p.alone {
		runtime.Gosched()
	}
}
