package leaf

import (
	"encoding/json"

	"github.com/trellismq/trellis/internal/base/version"
)

// maxClusterName bounds a name that is repeated in lines on routes.
const maxClusterName = 256

func decode[T any](document []byte) (*T, error) {
	v := new(T)
	return v, json.Unmarshal(document, v)
}

// versionBelow reports whether a version such as 2.10.1 is lower than minimum. Anything unreadable counts as zero.
func versionBelow(text, minimum string) bool {
	have, _ := version.Parse(text)
	want, _ := version.Parse(minimum)
	return have.Compare(want) < 0
}
