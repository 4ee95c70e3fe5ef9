package wasm

import (
	"bytes"
	"cmp"
	"fmt"
	"math"

	"github.com/tetratelabs/wazero/experimental"
)

// maxLinearMemory is the largest linearMemory: what a slice can hold, in whole pages, and at most 2 GiB.
const maxLinearMemory = min(2<<30, math.MaxInt/2+1)

// linearMemory is the memory of a script's or a tenant's instance. Unlike wazero's own, its limit can change
// between calls, and its growth is charged.
type linearMemory struct {
	buffer  []byte
	limit   int64
	pay     func(bytes int64) error // charges for growth beyond the initial size
	refused bool                    // the guest has asked for more than the limit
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
		capacity := size
		if m.buffer != nil {
			capacity = m.payFor(size)
		}
		if capacity == 0 {
			m.refused = true
			return nil
		}
		grown := make([]byte, size, capacity)
		copy(grown, m.buffer)
		m.buffer = grown
	}
	m.buffer = m.buffer[:size]
	return m.buffer
}

// payFor charges for a capacity of at least size, and returns it. It returns 0 if the budget refuses.
func (m *linearMemory) payFor(size uint64) uint64 {
	ample := max(size+size/8, uint64(cap(m.buffer))/2*3)
	for _, capacity := range [...]uint64{min(ample, uint64(m.limit), maxLinearMemory), size} {
		err := m.pay(int64(capacity) - int64(cap(m.buffer)))
		if err == nil {
			return capacity
		}
	}
	return 0
}

// Free implements experimental.LinearMemory.
func (m *linearMemory) Free() { m.buffer = nil }

// snapshot is the state of an instance between calls. Copying it is much faster than opening a script again.
type snapshot struct {
	size     int    // of the memory
	data     []byte // its lasting part
	globals  [][2]uint64
	isZero   []bool // for each block of data
	at, room uint32 // of the request buffer
}

// snapshotBlock is the unit in which memory is reset. It divides pageSize.
const snapshotBlock = 4 << 10

var zeroBlock [snapshotBlock]byte

func (i *instance) snapshot() *snapshot {
	s := &snapshot{
		size: int(i.memory.Size()), data: bytes.Clone(i.lastingMemory()), globals: i.globalValues(),
		at: i.at, room: i.room,
	}
	for at := 0; at < len(s.data); at += snapshotBlock {
		s.isZero = append(s.isZero, bytes.Equal(s.data[at:at+snapshotBlock], zeroBlock[:]))
	}
	return s
}

// restore makes an instance in the state of the snapshot.
func (s *snapshot) restore(p *program, hostState *hostState) (*instance, error) {
	i, err := p.instantiate(hostState)
	if err != nil {
		return nil, err
	}
	_, grown := i.memory.Grow(uint32((s.size - int(i.memory.Size())) / pageSize))
	if !grown {
		defer i.close()
		return nil, cmp.Or(i.charge.refusal, fmt.Errorf("%d bytes exceed the script's memory limit", s.size))
	}
	i.setGlobals(s.globals)
	memory := i.lastingMemory()
	for at := 0; at < len(s.data); at += pageSize {
		from, to := s.data[at:at+pageSize], memory[at:at+pageSize]
		if !bytes.Equal(from, to) { // pages that are never written take no physical memory
			copy(to, from)
		}
	}
	i.at, i.room = s.at, s.room
	return i, nil
}

// interpreterStack is the size of the stack at the start of an interpreter's memory. It is unused between calls.
const interpreterStack = 1 << 20

func (m *linearMemory) afterStack() []byte { return m.buffer[min(interpreterStack, len(m.buffer)):] }

// lastingMemory returns the part of the memory that may hold data between calls.
func (i *instance) lastingMemory() []byte {
	if i.program.script != nil {
		return i.linear.afterStack()
	}
	all, _ := i.memory.Read(0, i.memory.Size())
	return all
}

// reset returns an instance to the state of the snapshot. It reports false if the memory has grown, which cannot be
// undone.
func (s *snapshot) reset(i *instance) bool {
	if len(i.linear.buffer) != s.size {
		return false
	}
	// A plain copy takes three times as long once the memory and the snapshot no longer fit the processor's cache.
	memory := i.linear.afterStack()
	for n, isZero := range s.isZero {
		at := n * snapshotBlock
		from, to := s.data[at:at+snapshotBlock], memory[at:at+snapshotBlock]
		if isZero {
			from = zeroBlock[:]
		}
		if !bytes.Equal(from, to) {
			copy(to, from)
		}
	}
	i.at, i.room = s.at, s.room
	return true
}
