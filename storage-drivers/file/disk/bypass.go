package disk

import (
	"errors"
	"os"
	"syscall"
	"unsafe"
)

// alignment is what offset, length and address of a write past the page cache are multiples of.
const alignment = 4 << 10

// bypass is a second way into a file, past the page cache. To make a page dirty and to find it again
// takes a tenth as long as a quick disk takes to write it. The system drops what it has cached of
// the page, so that readers see what was written either way.
type bypass struct {
	tried  bool     // to open file
	file   *os.File // nil where there is no such way
	memory []byte   // aligned, for what is not
}

// write writes to a file, past the page cache if that can be done.
func (b *bypass) write(to *os.File, p []byte, off int64) (int, error) {
	if !b.tried {
		b.tried = true
		b.file = openDirect(to)
	}
	if b.file == nil || len(p)%alignment != 0 || off%alignment != 0 {
		return to.WriteAt(p, off)
	}
	n, err := b.file.WriteAt(b.aligned(p), off)
	if errors.Is(err, syscall.EINVAL) { // the device has larger blocks
		_ = b.close() // nothing waits in it
		return to.WriteAt(p, off)
	}
	return n, err
}

// aligned is p, or a copy of it that is valid until the next call.
func (b *bypass) aligned(p []byte) []byte {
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

func (b *bypass) close() error {
	file := b.file
	*b = (bypass{tried: true})
	if file == nil {
		return nil
	}
	return file.Close()
}
