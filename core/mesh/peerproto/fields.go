package peerproto

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// maxSizeDigits keeps a size within a 32-bit int.
const maxSizeDigits = 9

// isBlank includes CR, so that no field can carry one into a client's control line.
func isBlank(c byte) bool { return c == ' ' || c == '\t' || c == '\r' }

func trim(b []byte) []byte {
	for len(b) > 0 && isBlank(b[0]) {
		b = b[1:]
	}
	for len(b) > 0 && isBlank(b[len(b)-1]) {
		b = b[:len(b)-1]
	}
	return b
}

// lowBytes returns a mask whose lowest set bit, if any, is in the first byte of v that is at most a space.
func lowBytes(v uint64) uint64 { return (v - 0x2121212121212121) & ^v & 0x8080808080808080 }

// cutField returns the first field of b, or nil if there is none, and the bytes after it.
func cutField(b []byte) (field, rest []byte) {
	for len(b) > 0 && isBlank(b[0]) {
		b = b[1:]
	}
	if len(b) == 0 {
		return nil, nil
	}
	i := 1
	for i+8 <= len(b) { // skips to the first byte that is at most a space
		if low := lowBytes(binary.LittleEndian.Uint64(b[i:])); low != 0 {
			i += bits.TrailingZeros64(low) >> 3
			break
		}
		i += 8
	}
	for i < len(b) && !isBlank(b[i]) {
		i++
	}
	return b[:i], b[i:]
}

// lastSize parses the last field of line, which must begin after start. It returns the value, or -1 if the field is
// not a size; the field's offset; and whether the field ends the line.
func lastSize(line []byte, start int) (size, at int, last bool) {
	end := len(line)
	for end > start && isBlank(line[end-1]) {
		end--
	}
	at = end
	for unit := 1; at > start && line[at-1]-'0' <= 9 && end-at < maxSizeDigits; unit *= 10 {
		at--
		size += unit * int(line[at]-'0')
	}
	if at == end || at == start || !isBlank(line[at-1]) {
		return -1, at, false
	}
	return size, at, end == len(line)
}

// parseWeight returns 1 for anything but a positive number, and at most MaxWeight.
func parseWeight(b []byte) int {
	var n int64
	for _, c := range b {
		if c-'0' > 9 {
			return 1
		}
		n = min(n*10+int64(c-'0'), MaxWeight)
	}
	return max(int(n), 1)
}

// singleSpaced returns the fields of the trimmed list b separated by single spaces. It allocates only if they are not.
func singleSpaced(b []byte) []byte {
	for i, c := range b {
		if c <= ' ' && isBlank(c) && (c != ' ' || isBlank(b[i-1])) {
			fields := bytes.FieldsFunc(b, func(r rune) bool { return r <= ' ' && isBlank(byte(r)) })
			return bytes.Join(fields, []byte{' '})
		}
	}
	return b
}

// HasQueue reports whether the queue list of a message names a group.
func HasQueue(list []byte, name string) bool {
	for len(list) > len(name) {
		i := bytes.IndexByte(list, ' ')
		if i < 0 {
			return false
		}
		if string(list[:i]) == name {
			return true
		}
		list = list[i+1:]
	}
	return string(list) == name
}

// IsGroupsOnly reports whether the queue list of a message repeats its first group. Between servers with
// [Extensions], that marks a message which is not for plain subscribers. Other servers ignore the repetition.
func IsGroupsOnly(list []byte) bool {
	first, rest, _ := bytes.Cut(list, []byte{' '})
	second, _, _ := bytes.Cut(rest, []byte{' '})
	return len(first) > 0 && bytes.Equal(first, second)
}

// CountQueues returns the number of groups in a queue list that is not empty.
func CountQueues(list []byte) int {
	separators := bytes.Count(list, []byte{' '})
	if separators > 0 && IsGroupsOnly(list) {
		return separators
	}
	return separators + 1
}

// ackPrefix begins the reply subject of a JetStream delivery.
const ackPrefix = "$JS.ACK."

// ackDots is the least number of dots in such a reply.
const ackDots = 8

// IsAck reports whether reply is the reply subject of a JetStream delivery.
func IsAck(reply []byte) bool {
	return len(reply) > len(ackPrefix) && string(reply[:len(ackPrefix)]) == ackPrefix
}

// SplitAck splits the reply of a JetStream delivery between servers, "$JS.ACK...@subject", into the reply and the
// subject that clients see. For any other reply, the subject is nil.
func SplitAck(reply []byte) (ack, subject []byte) {
	if !IsAck(reply) {
		return reply, nil
	}
	dots := 0
	for i, c := range reply[:len(reply)-1] {
		if c == '.' {
			dots++
		} else if c == '@' && dots >= ackDots {
			return reply[:i], reply[i+1:]
		}
	}
	return reply, nil
}
