package monitor

import (
	"bytes"
	"os"
	"strconv"
)

// residentMemory returns the resident set size, in bytes.
func residentMemory() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return runtimeMemory()
	}
	fields := bytes.Fields(text)
	if len(fields) < 2 {
		return runtimeMemory()
	}
	pages, err := strconv.ParseInt(string(fields[1]), 10, 64)
	if err != nil {
		return runtimeMemory()
	}
	return pages * int64(os.Getpagesize())
}
