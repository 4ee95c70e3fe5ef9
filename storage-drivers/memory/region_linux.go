package memory

import "syscall"

// populate has the system provide memory now, and not when it is used: MADV_POPULATE_WRITE, which Linux has since 5.14.
const populate = 23

// mapRegion asks the system for a region, nil if it has none.
func mapRegion() []byte {
	memory, err := syscall.Mmap(-1, 0, regionSize, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
	if err != nil {
		return nil
	}
	_ = syscall.Madvise(memory, populate) // an older system provides it later
	return memory
}

func unmapRegion(memory []byte) {
	_ = syscall.Munmap(memory) // fails only for what is no mapping
}
