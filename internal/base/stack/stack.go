package stack

// reservedBytes makes the stack 16 KiB, the largest size that the runtime caches for each processor.
const reservedBytes = 12 << 10

// Reserve grows the stack in one step. That is cheap while it has few frames, so a goroutine calls it first.
func Reserve() { reserve(0) }

// reserve has a large frame, which the compiler cannot remove because it does not know the index.
//
//go:noinline
func reserve(index int) byte {
	var frame [reservedBytes]byte
	return frame[index]
}
