package wasm

import (
	"bytes"
	"fmt"
	"math"

	"github.com/tetratelabs/wazero/experimental"
)

// maxLinearMemory is the largest linearMemory: what a slice can hold, in whole pages, and at most 2 GiB.
const maxLinearMemory = min(2<<30, math.MaxInt/2+1)

// linearMemory is the memory of a script's instance. Unlike wazero's own, its limit can change between calls.
type linearMemory struct {
	buffer  []byte
	limit   int64
	refused bool // the guest has asked for more than the limit
}

// Allocate implements experimental.MemoryAllocator.
func (m *linearMemory) Allocate(_, _ uint64) experimental.LinearMemory { return m }

// Reallocate implements experimental.LinearMemory. The first call, for the module's minimum, must not fail.
func (m *linearMemory) Reallocate(size uint64) []byte {
	if m.buffer != nil && size > uint64(min(m.limit, maxLinearMemory)) {
		m.refused = true
		return nil
	}
	if size > uint64(cap(m.buffer)) {
		grown := make([]byte, size, max(size, min(size+size/2, uint64(m.limit), maxLinearMemory)))
		copy(grown, m.buffer)
		m.buffer = grown
	}
	m.buffer = m.buffer[:size]
	return m.buffer
}

// Free implements experimental.LinearMemory.
func (m *linearMemory) Free() { m.buffer = nil }

// snapshot is the state of an instance between calls. Copying it is much faster than opening a script again.
type snapshot struct {
	memory   []byte
	at, room uint32 // of the request buffer
}

func (i *instance) snapshot() *snapshot {
	return &snapshot{memory: bytes.Clone(i.linear.buffer), at: i.at, room: i.room}
}

// restore makes an instance in the state of the snapshot.
func (s *snapshot) restore(p *program, seat *seat) (*instance, error) {
	i, err := p.instantiate(seat)
	if err != nil {
		return nil, err
	}
	_, grown := i.memory.Grow(uint32((len(s.memory) - len(i.linear.buffer)) / pageSize))
	if !grown {
		i.close()
		return nil, fmt.Errorf("%d bytes exceed the script's memory limit", len(s.memory))
	}
	for at := 0; at < len(s.memory); at += pageSize {
		from, to := s.memory[at:at+pageSize], i.linear.buffer[at:at+pageSize]
		if !bytes.Equal(from, to) { // pages that are never written take no physical memory
			copy(to, from)
		}
	}
	i.at, i.room = s.at, s.room
	return i, nil
}
