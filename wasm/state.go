package wasm

import "bytes"

// State is keys and values that the instances of a guest share. It is lost when the guest is closed.

// absent is the result for a missing key.
const absent = uint64(0xffffffff)

// stateGet copies as much of a key's value as fits into the guest's memory, and returns its full length, or absent.
func stateGet(i *instance, stack []uint64) {
	s := i.hostState
	key := i.memoryAt(stack[0], stack[1])
	into := i.memoryAt(stack[2], stack[3])
	s.mu.Lock()
	defer s.mu.Unlock()
	value, ok := s.state[string(key)]
	if !ok {
		stack[0] = absent
		return
	}
	copy(into, value)
	stack[0] = uint64(len(value))
}

// statePut sets the value of a key; an empty value deletes it. It returns 1, or 0 if the granted memory or the tenant's
// budget is full.
func statePut(i *instance, stack []uint64) {
	s := i.hostState
	key := i.memoryAt(stack[0], stack[1])
	value := i.memoryAt(stack[2], stack[3])
	const overhead = 64 // bytes per entry besides its key and value
	s.mu.Lock()
	defer s.mu.Unlock()
	old, had := s.state[string(key)]
	size := s.size
	if had {
		size -= int64(len(key) + len(old) + overhead)
	}
	if len(value) == 0 {
		delete(s.state, string(key))
		s.stateLease.Return(s.size - size)
		s.size, stack[0] = size, 1
		return
	}
	size += int64(len(key) + len(value) + overhead)
	if size > s.grants.state {
		stack[0] = 0
		return
	}
	refusal := s.stateLease.Take(max(size-s.size, 0))
	if refusal != nil {
		stack[0] = 0
		return
	}
	s.stateLease.Return(max(s.size-size, 0))
	s.state[string(key)] = bytes.Clone(value)
	s.size, stack[0] = size, 1
}

// dropState frees the state of a guest that is closed.
func (s *hostState) dropState() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state, s.size = make(map[string][]byte), 0
	s.stateLease.Release()
}

// stateUsage returns the part of the granted memory that the state takes.
func (s *hostState) stateUsage() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return float64(s.size) / float64(max(s.grants.state, 1))
}
