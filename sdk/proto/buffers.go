package proto

import (
	"math/bits"
	"sync"

	"google.golang.org/grpc/mem"
)

// largestBuffer is the base-2 logarithm of the largest buffer size that is pooled.
const largestBuffer = 21

// bufferPool pools the buffers for gRPC messages without zeroing them. gRPC's own pool zeroes a whole MiB for each
// message above 32 KiB.
type bufferPool struct {
	pools [largestBuffer + 1]sync.Pool // pool i holds *[]byte of capacity 1<<i
}

var _ mem.BufferPool = new(bufferPool)

// Get implements mem.BufferPool.
func (b *bufferPool) Get(length int) *[]byte {
	power := bits.Len(uint(max(length, 1) - 1))
	if power > largestBuffer {
		buffer := make([]byte, length)
		return &buffer
	}
	buffer, found := b.pools[power].Get().(*[]byte)
	if !found {
		buffer = new([]byte)
		*buffer = make([]byte, 1<<power)
	}
	*buffer = (*buffer)[:length]
	return buffer
}

// Put implements mem.BufferPool.
func (b *bufferPool) Put(buffer *[]byte) {
	size := cap(*buffer)
	if power := bits.Len(uint(size)) - 1; power >= 0 && power <= largestBuffer && size == 1<<power {
		b.pools[power].Put(buffer)
	}
}
