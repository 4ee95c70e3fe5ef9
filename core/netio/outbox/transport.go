package outbox

// Transport carries the bytes of an outbox. TryWrite and Write are called by one goroutine at a time, and must not
// keep bufs.
type Transport interface {
	// TryWrite writes as much of bufs as it can without blocking, and returns the number of bytes written. A
	// transport that cannot write without blocking returns zero.
	TryWrite(bufs [][]byte) (int, error)
	// Write blocks until all of bufs are written or Interrupt is called, and returns the number of bytes written.
	Write(bufs [][]byte) (int, error)
	// Interrupt makes Write and the transport's reads return soon. Any goroutine may call it, more than once.
	Interrupt()
}

// Size returns the total length of bufs.
func Size(bufs [][]byte) int {
	n := 0
	for _, b := range bufs {
		n += len(b)
	}
	return n
}

// Skip drops the first n bytes of bufs. It may shorten the first remaining slice in place.
func Skip(bufs [][]byte, n int) [][]byte {
	for len(bufs) > 0 && n >= len(bufs[0]) {
		n -= len(bufs[0])
		bufs = bufs[1:]
	}
	if n > 0 {
		bufs[0] = bufs[0][n:]
	}
	return bufs
}
