package bundle

import (
	"encoding/json"
	"errors"
	"fmt"
	"sort"
	"strings"
)

// sourceMap is a source map as ECMA-426 defines it, without names. Its lines and columns count from 0.
type sourceMap struct {
	sources  []string
	segments []segment // ordered by generated line and column
}

// segment maps the generated code from one position up to the next segment.
type segment struct {
	line, column                     int32
	source, sourceLine, sourceColumn int32
}

var errMappings = errors.New("malformed mappings")

func parseSourceMap(text []byte) (*sourceMap, error) {
	var file struct {
		Sources  []string `json:"sources"`
		Mappings string   `json:"mappings"`
	}
	err := json.Unmarshal(text, &file)
	if err != nil {
		return nil, err
	}
	m := &sourceMap{sources: file.Sources}
	var last segment
	for line := range strings.SplitSeq(file.Mappings, ";") {
		last.column = 0
		for encoded := range strings.FieldsFuncSeq(line, func(c rune) bool { return c == ',' }) {
			err = m.add(&last, encoded)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", last.line+1, err)
			}
		}
		last.line++
	}
	return m, nil
}

// add decodes a segment, whose numbers are relative to the last one, and updates last.
func (m *sourceMap) add(last *segment, encoded string) error {
	var deltas [5]int32
	count := 0
	for ; encoded != "" && count < len(deltas); count++ {
		var ok bool
		deltas[count], encoded, ok = cutVLQ(encoded)
		if !ok {
			return errMappings
		}
	}
	if encoded != "" || count == 2 || count == 3 {
		return errMappings
	}
	last.column += deltas[0]
	if count == 1 { // generated code without a source
		return nil
	}
	last.source += deltas[1]
	last.sourceLine += deltas[2]
	last.sourceColumn += deltas[3]
	if last.source < 0 || int(last.source) >= len(m.sources) {
		return errMappings
	}
	m.segments = append(m.segments, *last)
	return nil
}

// cutVLQ removes a base64 variable-length quantity from the start of text.
func cutVLQ(text string) (value int32, rest string, ok bool) {
	const (
		digits    = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
		digitBits = 5
		continues = 1 << digitBits
		maxDigits = 6
	)
	for n := range min(len(text), maxDigits) {
		digit := int32(strings.IndexByte(digits, text[n]))
		if digit < 0 {
			break
		}
		value |= digit &^ continues << (digitBits * n)
		if digit&continues != 0 {
			continue
		}
		if value&1 != 0 {
			return -(value >> 1), text[n+1:], true
		}
		return value >> 1, text[n+1:], true
	}
	return 0, "", false
}

// find returns the source of the segment that contains a position, or else of the first segment of its line.
func (m *sourceMap) find(line, column int) (Position, bool) {
	after := sort.Search(len(m.segments), func(n int) bool {
		s := &m.segments[n]
		return int(s.line) > line || int(s.line) == line && int(s.column) > column
	})
	for _, s := range m.segments[max(after-1, 0):min(after+1, len(m.segments))] {
		if int(s.line) == line {
			return Position{m.sources[s.source], int(s.sourceLine) + 1, int(s.sourceColumn) + 1}, true
		}
	}
	return Position{}, false
}
