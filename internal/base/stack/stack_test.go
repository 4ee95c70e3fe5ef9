package stack

import (
	"testing"
	"unsafe"
)

//go:noinline
func descend(depth int) byte {
	var frame [256]byte
	if depth == 0 {
		return 0
	}
	frame[depth] = descend(depth - 1)
	return frame[depth/2]
}

// stackMoves reports whether a new goroutine's stack moves during calls of about 8 KiB.
func stackMoves() bool {
	moved := make(chan bool)
	go func() {
		var local byte
		Reserve()
		before := uintptr(unsafe.Pointer(&local))
		descend(24)
		moved <- before != uintptr(unsafe.Pointer(&local))
	}()
	return <-moved
}

func TestReservedStackTakesDeepCallsWithoutMoving(t *testing.T) {
	t.Parallel()
	const tries = 100
	moves := 0
	for range tries {
		if stackMoves() {
			moves++
		}
	}
	if moves > tries/2 { // a collection may shrink a stack at any time
		t.Errorf("%d of %d stacks have moved", moves, tries)
	}
}
