package broker

import (
	"sync"
	"sync/atomic"
)

// spreadFrom is for how many targets a service has to have output before two goroutines
// write it. Acknowledgements of what was stored together are like that: a write takes longer
// than everything else about them, and those who publish wait for it.
const spreadFrom = 6

// spread is output for many targets, of which each goroutine takes one after the other.
type spread struct {
	all  []*staged
	next atomic.Int32
	left sync.WaitGroup // targets
}

// work writes until nothing is left. It may come late: then it touches no target.
func (w *spread) work() {
	for {
		i := int(w.next.Add(1)) - 1
		if i >= len(w.all) {
			return
		}
		if st := w.all[i]; len(st.bufs) > 0 {
			st.target.out.send(st.bufs, st.n, nil)
		}
		w.left.Done()
	}
}

// spread sends what is staged for anybody but services, and returns when that is done.
func (s *Source) spread() {
	w := &spread{all: s.touched}
	w.left.Add(len(w.all))
	for _, st := range w.all {
		if st.size > 0 && st.shared() {
			st.gather()
			s.sent(st.target, st.n)
		}
	}
	go w.work()
	w.work()
	w.left.Wait()
	for _, st := range w.all {
		if len(st.bufs) > 0 {
			st.empty()
		}
	}
}
