package jetstream

import (
	"sync/atomic"
	"time"
)

const (
	// slowCommit is how long a client may wait for the store on its own goroutine before that is not done for a while.
	slowCommit = 5 * time.Millisecond
	// oddCommit is the same for a wait that follows a short one: a quick store has those, too, as when a file grows.
	oddCommit = 25 * time.Millisecond
	// toleranceAfter is for how many times as long as the wait that is.
	toleranceAfter = 20
	// rareAfter is behind how many short waits in a row a long one says nothing about the next: a journal has gone on in another file.
	rareAfter = 4096
)

// tolerance says whether clients, and the service of a stream, wait for the store on their own goroutines. It is safe for concurrent use; times are Unix ns.
type tolerance struct {
	from  atomic.Int64 // when they do again
	quick atomic.Int64 // how many of the last waits were short
}

func (p *tolerance) lasts(now int64) bool { return now >= p.from.Load() }

// note is told of each wait.
func (p *tolerance) note(began int64, took time.Duration) {
	if took <= slowCommit {
		p.quick.Add(1)
		return
	}
	if quick := p.quick.Swap(0); quick == 0 || quick < rareAfter && took > oddCommit {
		p.from.Store(began + int64(toleranceAfter*took))
	}
}
