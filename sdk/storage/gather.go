package storage

import "runtime"

// yields is the maximum number of times that [Gather] yields the processor.
const yields = 10

// Gather improves group commit. A store calls it between two commits, so that the submitters it has just woken can
// submit again and share the next commit; otherwise the first few would be committed alone. last is the number of
// batches in the previous commit, and waiting returns the number that are queued now. Gather yields the processor but
// never sleeps, because the shortest sleep takes longer than many syncs.
func Gather(last int, waiting func() int) {
	if last <= 1 {
		return
	}
	before := 0
	for range yields {
		runtime.Gosched()
		n := waiting()
		if n >= last || n == before {
			return
		}
		before = n
	}
}
