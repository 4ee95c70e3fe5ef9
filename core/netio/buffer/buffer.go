package buffer

import "sync"

// Buffer is a pooled byte slice.
type Buffer struct{ B []byte }

// classes are the pooled capacities in bytes: control lines and small batches; staged and queued output; a socket
// read; a message of the default maximum size with its control line. Larger buffers are not pooled.
var classes = [...]int{4 << 10, 64 << 10, 128 << 10, 1<<20 + 16<<10}

var pools [len(classes)]sync.Pool

// New returns an empty buffer with a capacity of at least size bytes.
func New(size int) *Buffer {
	for i, class := range classes {
		if size <= class {
			if b, ok := pools[i].Get().(*Buffer); ok {
				return b
			}
			return &Buffer{B: make([]byte, 0, class)}
		}
	}
	return &Buffer{B: make([]byte, 0, size)}
}

// Free returns the buffer to its pool. Its bytes must not be used afterwards.
func (b *Buffer) Free() {
	for i, class := range classes {
		if cap(b.B) == class {
			b.B = b.B[:0]
			pools[i].Put(b)
			return
		}
	}
}

// Available returns the unused capacity in bytes.
func (b *Buffer) Available() int { return cap(b.B) - len(b.B) }

// Grow returns a buffer with the same content and room for n more bytes. It frees b if it has to move.
func (b *Buffer) Grow(n int) *Buffer {
	if b.Available() >= n {
		return b
	}
	larger := New(len(b.B) + n)
	larger.B = append(larger.B, b.B...)
	b.Free()
	return larger
}
