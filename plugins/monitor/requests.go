package monitor

import (
	"maps"
	"sync"
)

// requests counts HTTP requests by path.
type requests struct {
	mu     sync.Mutex
	byPath map[string]uint64 // guarded by mu
}

func (r *requests) add(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byPath == nil {
		r.byPath = make(map[string]uint64)
	}
	r.byPath[path]++
}

// counts returns a copy of the counts, never nil.
func (r *requests) counts() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byPath == nil {
		return map[string]uint64{}
	}
	return maps.Clone(r.byPath)
}
