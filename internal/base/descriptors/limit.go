package descriptors

import "math"

// unlimited stands for no limit of open files.
const unlimited = math.MaxInt32

// margin returns how many of the highest descriptors caches leave alone. It exceeds every reserve.
func margin(limit int) int { return min(limit/2, 128+limit/64) }

// Available reports whether a cache, or other work that can do without them, may open n more files.
func Available(n int) bool {
	limit := Limit()
	return haveFree(n, limit-margin(limit))
}
