package highwater

import (
	"bytes"
	"fmt"
	"hash/crc32"
)

// ID identifies a stream. One that is deleted and created again has a new ID.
type ID = [15]byte

// Mark says how far a stream has got.
type Mark struct {
	Last uint64 // a committed sequence
	Time int64  // no message up to Last is newer, in Unix nanoseconds
}

// Marks holds the marks of some streams.
type Marks map[ID]Mark

// Append appends the line of one mark to text.
func Append(text []byte, id ID, m Mark) []byte {
	fields := fmt.Appendf(nil, "%x %d %d", id, m.Last, m.Time)
	return fmt.Appendf(text, "%08x %s\n", crc32.ChecksumIEEE(fields), fields)
}

// Encode returns the lines of the marks.
func (marks Marks) Encode() (text []byte) {
	for id, m := range marks {
		text = Append(text, id, m)
	}
	return text
}

// Decode returns the marks in a text, and the number of invalid lines.
func Decode(text []byte) (marks Marks, invalid int) {
	marks = make(Marks)
	for line := range bytes.Lines(bytes.TrimPrefix(text, []byte("\ufeff"))) {
		id, m, valid := decodeLine(bytes.TrimSpace(line))
		switch {
		case !valid:
			invalid++
		case m.Last == 0:
			delete(marks, id)
		default:
			marks[id] = m
		}
	}
	return marks, invalid
}

func decodeLine(line []byte) (id ID, m Mark, valid bool) {
	var sum uint32
	var rawID []byte
	_, err := fmt.Sscanf(string(line), "%x %x %d %d", &sum, &rawID, &m.Last, &m.Time)
	_, fields, _ := bytes.Cut(line, []byte(" "))
	if err != nil || len(rawID) != len(id) || sum != crc32.ChecksumIEEE(fields) {
		return ID{}, Mark{}, false
	}
	return ID(rawID), m, true
}
