package wasm

import (
	"maps"
	"regexp"
	"sync"
)

// figures are a module's custom counters for monitoring.
type figures struct {
	mu     sync.Mutex // guards counts
	counts map[string]uint64
}

// maxFigures limits the number of a module's counters.
const maxFigures = 100

var figureName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z][a-z0-9_]{0,63}$`)
})

// add adds to a counter. It reports false for a new name that is invalid or exceeds maxFigures.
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

// count adds to a counter. It returns 1, or 0 if the name is invalid or there are too many.
func count(i *instance, stack []uint64) {
	added := i.hostState.shadow || i.program.figures.add(i.memoryAt(stack[0], stack[1]), stack[2])
	stack[0] = 0
	if added {
		stack[0] = 1
	}
}
