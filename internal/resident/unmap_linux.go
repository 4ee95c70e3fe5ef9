package resident

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

// UnmapExecutable drops the executable's read-only pages from the resident set. Package initialization and the
// kernel's fault-around map most of them, including code that the configuration never runs. The pages stay in the page
// cache, from which a minor fault maps them again. Errors are ignored, because only memory use is at stake.
func UnmapExecutable() {
	executable, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return
	}
	for _, r := range cleanMappings(string(smaps), executable) {
		_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, r.start, r.end-r.start, syscall.MADV_DONTNEED)
	}
}

type addressRange struct{ start, end uintptr }

// cleanMappings returns the read-only mappings of a file in which no page was modified. MADV_DONTNEED would discard
// modified pages, which hold the relocations of a position-independent executable or a debugger's breakpoints.
func cleanMappings(smaps, path string) []addressRange {
	var clean []addressRange
	var candidate addressRange // zero if the current mapping does not qualify
	for line := range strings.Lines(smaps) {
		key, value, _ := strings.Cut(line, " ")
		switch {
		case !strings.HasSuffix(key, ":"): // the first line of a mapping: range, permissions, ..., path
			candidate = addressRange{}
			readOnly := strings.HasPrefix(value, "r--p ") || strings.HasPrefix(value, "r-xp ")
			if readOnly && strings.HasSuffix(line, " "+path+"\n") {
				candidate = parseRange(key)
			}
		case key == "Anonymous:" || key == "Swap:": // modified pages in memory and in swap; Swap comes last
			if strings.TrimSpace(value) != "0 kB" {
				candidate = addressRange{}
			}
			if key == "Swap:" && candidate.start < candidate.end {
				clean = append(clean, candidate)
			}
		}
	}
	return clean
}

// parseRange parses "start-end" in hexadecimal. It returns the zero range for anything else.
func parseRange(text string) addressRange {
	from, to, _ := strings.Cut(text, "-")
	start, startErr := strconv.ParseUint(from, 16, strconv.IntSize)
	end, endErr := strconv.ParseUint(to, 16, strconv.IntSize)
	if startErr != nil || endErr != nil {
		return addressRange{}
	}
	return addressRange{uintptr(start), uintptr(end)}
}
