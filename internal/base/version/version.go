package version

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Numbers are the major, minor and patch number.
type Numbers [3]int

// Parse reads a version. It skips a leading "v", and a pre-release suffix such as "-beta.1". A missing or
// unreadable number is 0, and makes complete false.
func Parse(text string) (n Numbers, complete bool) {
	release, _, _ := strings.Cut(strings.TrimPrefix(text, "v"), "-")
	parts := strings.SplitN(release, ".", len(n))
	complete = len(parts) == len(n)
	for i, part := range parts {
		number, err := strconv.ParseInt(part, 10, 32)
		if err != nil {
			complete = false
			continue
		}
		n[i] = int(number)
	}
	return n, complete
}

// Compare returns -1 if n is the older version, 1 if it is the newer one, and otherwise 0.
func (n Numbers) Compare(other Numbers) int { return slices.Compare(n[:], other[:]) }

// String returns the version without a prefix or suffix.
func (n Numbers) String() string { return fmt.Sprintf("%d.%d.%d", n[0], n[1], n[2]) }
