package fastpath

import (
	"os"
	"slices"
	"strings"
)

// Variable is the environment variable that lists the disabled fast paths.
const Variable = "TRELLIS_DISABLE_FAST_PATHS"

// Enabled reports whether the named fast path is in use. Callers keep the result in a package variable, so that the
// check costs one load:
//
//	var tailCache = fastpath.Enabled("tail-cache")
func Enabled(name string) bool {
	return !disables(os.Getenv(Variable), name)
}

// disables reports whether a value of Variable covers the named fast path.
func disables(list, name string) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(entry string) bool {
		entry = strings.TrimSpace(entry)
		return entry == name || entry == "all"
	})
}
