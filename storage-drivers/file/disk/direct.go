package disk

import (
	"errors"
	"os"
	"syscall"
	"unsafe"
)

// alignment is the unit of the offset, length and memory address of a direct write.
const alignment = 4 << 10

// directWriter writes to a file through a second descriptor that bypasses the page cache. Dirtying a page and finding
// it again at the sync takes a tenth of the time that a fast disk needs to write it. The kernel drops its cached copy
// of the page, so readers see the new content either way.
type directWriter struct {
	tried  bool     // opening file was attempted
	file   *os.File // nil if direct I/O is unavailable
	memory []byte   // aligned buffer for unaligned data
}

// write writes to a file, with direct I/O if possible.
func (b *directWriter) write(to *os.File, p []byte, off int64) (int, error) {
	if !b.tried {
		b.tried = true
		b.file = openDirect(to)
	}
	if b.file == nil || len(p)%alignment != 0 || off%alignment != 0 {
		return to.WriteAt(p, off)
	}
	n, err := b.file.WriteAt(b.aligned(p), off)
	if errors.Is(err, syscall.EINVAL) { // the device has larger blocks
		_ = b.close() // the descriptor has no buffered data
		return to.WriteAt(p, off)
	}
	return n, err
}

// aligned returns p, or an aligned copy that is valid until the next call.
func (b *directWriter) aligned(p []byte) []byte {
	if misalignment(p) == 0 {
		return p
	}
	if len(b.memory) < len(p) {
		memory := make([]byte, len(p)+alignment)
		b.memory = memory[alignment-misalignment(memory):]
	}
	return b.memory[:copy(b.memory, p)]
}

func misalignment(p []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(p))) % alignment }

func (b *directWriter) close() error {
	file := b.file
	*b = (directWriter{tried: true})
	if file == nil {
		return nil
	}
	return file.Close()
}
