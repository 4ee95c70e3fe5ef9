package wasm

import "bytes"

// State is keys and values that the instances of a guest share. It is lost when the guest is closed.

// absent is what functions return for what is not there.
const absent = uint64(0xffffffff)

// stateGet copies the value of a key into memory of the guest, as much as has room, and returns its length, or absent.
func stateGet(i *instance, stack []uint64) {
	s, key, into := i.seat, i.piece(stack[0], stack[1]), i.piece(stack[2], stack[3])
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

// statePut gives a key another value; an empty one removes it. It returns 1, or 0 when the granted memory or
// the tenant's budget is full.
func statePut(i *instance, stack []uint64) {
	s, key, value := i.seat, i.piece(stack[0], stack[1]), i.piece(stack[2], stack[3])
	const overhead = 64 // what an entry takes beside its bytes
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
func (s *seat) dropState() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state, s.size = make(map[string][]byte), 0
	s.stateLease.Release()
}
