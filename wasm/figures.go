package wasm

import (
	"maps"
	"regexp"
	"sync"
)

// figures are what a module counts, by names of its own, for monitoring.
type figures struct {
	mu     sync.Mutex // guards counts
	counts map[string]uint64
}

// maxFigures is how many names a module can have.
const maxFigures = 100

var figureName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z][a-z0-9_]{0,63}$`)
})

// add reports false when there is no such figure, and cannot be.
func (f *figures) add(name []byte, n uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.counts[string(name)]; !known && (len(f.counts) >= maxFigures || !figureName().Match(name)) {
		return false
	}
	if f.counts == nil {
		f.counts = make(map[string]uint64)
	}
	f.counts[string(name)] += n
	return true
}

func (f *figures) all() map[string]uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.counts)
}

// count adds to a figure. It returns 1, or 0 when the name is none, or one too many.
func count(i *instance, stack []uint64) {
	added := i.seat.shadow || i.program.figures.add(i.piece(stack[0], stack[1]), stack[2])
	if stack[0] = 0; added {
		stack[0] = 1
	}
}
