package leaf

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// maxClusterName bounds a name that is repeated in lines on routes.
const maxClusterName = 256

func decode[T any](document []byte) (*T, error) {
	v := new(T)
	return v, json.Unmarshal(document, v)
}

// versionBelow reports whether a version such as 2.10.1 is lower than minimum. Anything unreadable counts as zero.
func versionBelow(version, minimum string) bool {
	return slices.Compare(versionNumbers(version), versionNumbers(minimum)) < 0
}

func versionNumbers(version string) []int {
	release, _, _ := strings.Cut(strings.TrimPrefix(version, "v"), "-")
	numbers := make([]int, 3)
	for i, part := range strings.SplitN(release, ".", len(numbers)) {
		if n, err := strconv.Atoi(part); err == nil {
			numbers[i] = n
		}
	}
	return numbers
}
