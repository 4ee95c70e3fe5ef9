package wasm

import (
	"bytes"
	"maps"
)

// State is keys and values that the instances of a guest share. It is lost when the guest is closed.
//
// A transform has one state for each account, and the grant limits their sum. Each begins with what the guest has put
// outside of any account, while it was opened. An authenticator has only that.

// entryOverhead is the bytes that an entry takes besides its key and value.
const entryOverhead = 64

// stateOf returns the state of an account. The caller holds mu.
func (s *hostState) stateOf(account string) (state map[string][]byte, isOwn bool) {
	if own := s.state[account]; own != nil {
		return own, true
	}
	return s.state[""], false
}

func stateSize(state map[string][]byte) (size int64) {
	for key, value := range state {
		size += int64(len(key) + len(value) + entryOverhead)
	}
	return size
}

// entrySize is 0 for an empty value, which is not kept.
func entrySize(key, value []byte) int64 {
	if len(value) == 0 {
		return 0
	}
	return int64(len(key) + len(value) + entryOverhead)
}

// absent is the result for a missing key.
const absent = uint64(0xffffffff)

// stateGet copies as much of a key's value as fits into the guest's memory, and returns its full length, or absent.
func stateGet(i *instance, stack []uint64) {
	s := i.hostState
	key := i.memoryAt(stack[0], stack[1])
	into := i.memoryAt(stack[2], stack[3])
	s.mu.Lock()
	defer s.mu.Unlock()
	state, _ := s.stateOf(i.account)
	value, ok := i.overlay().get(state, key)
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
	s.mu.Lock()
	defer s.mu.Unlock()
	state, isOwn := s.stateOf(i.account)
	size := s.size
	if !isOwn {
		size += stateSize(state)
	}
	stack[0] = 0
	if overlay := i.overlay(); overlay != nil {
		fits := overlay.put(state, key, value, s.grants.state-size)
		if fits {
			stack[0] = 1
		}
		return
	}
	size += entrySize(key, value) - entrySize(key, state[string(key)])
	if size > s.grants.state {
		return
	}
	refusal := s.stateLease.Take(max(size-s.size, 0))
	if refusal != nil {
		return
	}
	s.stateLease.Return(max(s.size-size, 0))
	s.size, stack[0] = size, 1
	if !isOwn {
		initial := state
		state = make(map[string][]byte)
		maps.Copy(state, initial)
		s.state[i.account] = state
	}
	if len(value) > 0 {
		state[string(key)] = bytes.Clone(value)
		return
	}
	delete(state, string(key))
	if len(state) == 0 && len(s.state[""]) == 0 { // an account that has left costs nothing
		delete(s.state, i.account)
	}
}

// dropStateOf frees the state of one account.
func (s *hostState) dropStateOf(account string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	freed := stateSize(s.state[account])
	delete(s.state, account)
	s.size -= freed
	s.stateLease.Return(freed)
}

// dropState frees the state of a guest that is closed.
func (s *hostState) dropState() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state, s.size = make(map[string]map[string][]byte), 0
	s.stateLease.Release()
}

// stateUsage returns the part of the granted memory that the state takes.
func (s *hostState) stateUsage() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return float64(s.size) / float64(max(s.grants.state, 1))
}
