package memory

import "syscall"

// populate is MADV_POPULATE_WRITE, which prefaults memory. Linux has it since 5.14.
const populate = 23

// mapRegion maps a region, or returns nil if that fails.
func mapRegion() []byte {
	memory, err := syscall.Mmap(-1, 0, regionSize, syscall.PROT_READ|syscall.PROT_WRITE,
		syscall.MAP_PRIVATE|syscall.MAP_ANON)
	if err != nil {
		return nil
	}
	_ = syscall.Madvise(memory, populate) // an older kernel faults pages in on use
	return memory
}

func unmapRegion(memory []byte) {
	_ = syscall.Munmap(memory) // fails only for an invalid mapping
}
