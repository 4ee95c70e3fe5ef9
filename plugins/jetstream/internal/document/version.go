package document

import (
	"bytes"
	"strconv"
)

// In a cluster, a stream's configuration is stored twice: in its assignment and with its messages. A version after the
// JSON text says which is newer. [Decode] ignores it, also in releases that know no versions.

// WithVersion appends a version to a JSON document that has no line break.
func WithVersion(text []byte, version uint64) []byte {
	return strconv.AppendUint(append(bytes.Clone(text), '\n'), version, 10)
}

// Version returns the version of a document, or 0 if it has none.
func Version(text []byte) uint64 {
	_, digits, _ := bytes.Cut(text, []byte{'\n'})
	version, err := strconv.ParseUint(string(digits), 10, 64)
	if err != nil {
		return 0
	}
	return version
}
