package delivery

import (
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/fastpath"
)

// minParallelWrites is the number of targets from which a service's output is written by two goroutines. It applies
// to the acknowledgements of a group commit, whose writes take longer than everything else.
const minParallelWrites = 6

var parallelWrites = fastpath.Enabled("parallel-writes")

// writesInParallel is false for a service, whose queue may refuse output, which the source must then handle.
func (st *staged) writesInParallel() bool { return st.size > 0 && st.target.service == nil }

// writeJob is output for several targets, which goroutines take one at a time.
type writeJob struct {
	targets []*staged
	next    atomic.Int32
	pending sync.WaitGroup
}

// work writes until no target is left. A goroutine that starts late touches none.
func (j *writeJob) work() {
	for {
		i := int(j.next.Add(1)) - 1
		if i >= len(j.targets) {
			return
		}
		if st := j.targets[i]; st.writesInParallel() {
			result := st.target.out.Send(st.gather(), st.traffic, nil)
			st.target.noteResult(result, st.traffic)
		}
		j.pending.Done()
	}
}

// writeParallel sends the output for all targets but services, and returns when that is done.
func (o *output) writeParallel() {
	j := &writeJob{targets: o.touched}
	j.pending.Add(len(j.targets))
	go j.work()
	j.work()
	j.pending.Wait()
	for _, st := range j.targets {
		if st.writesInParallel() {
			st.reset()
		}
	}
}
