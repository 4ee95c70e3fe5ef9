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
	// Drained is set if the stream holds no message up to Last any more.
	Drained bool
}

// Above reports whether a mark describes a later state of its stream than another.
func (m Mark) Above(other Mark) bool {
	if m.Last != other.Last {
		return m.Last > other.Last
	}
	return m.Last > 0 && m.Drained && !other.Drained
}

// drainedSuffix ends the line of a drained mark. Earlier releases ignore it.
const drainedSuffix = " drained"

// Marks holds the marks of some streams.
type Marks map[ID]Mark

// Append appends the line of one mark to text.
func Append(text []byte, id ID, m Mark) []byte {
	fields := fmt.Appendf(nil, "%x %d %d", id, m.Last, m.Time)
	if m.Drained {
		fields = append(fields, drainedSuffix...)
	}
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
	m.Drained = bytes.HasSuffix(fields, []byte(drainedSuffix))
	return ID(rawID), m, true
}
