package wire

import (
	"bytes"
	"math"
	"strconv"
)

// Metadata describes one delivery. It forms the last five tokens of the delivery's reply subject, and so comes back
// in the subject of the acknowledgement:
//
//	$JS.ACK.<stream>.<consumer>.<metadata>
//	$JS.ACK.<domain>.<account hash>.<stream>.<consumer>.<metadata>[.<ignored>]
type Metadata struct {
	Deliveries  uint64 // of this message to this consumer, including this one
	StreamSeq   uint64
	ConsumerSeq uint64
	Timestamp   uint64 // when the message was stored, Unix ns
	Pending     uint64 // messages that the consumer has not delivered yet
	Mark        Mark
}

// Append appends the five tokens.
func (m *Metadata) Append(dst []byte) []byte {
	dst = m.Mark.appendNumber(dst, markInDeliveries, m.Deliveries)
	dst = m.Mark.appendNumber(dst, markInSequence, m.StreamSeq)
	dst = append(strconv.AppendUint(dst, m.ConsumerSeq, 10), '.')
	dst = m.Mark.appendNumber(dst, markInTimestamp, m.Timestamp)
	return strconv.AppendUint(dst, m.Pending, 10)
}

// ParseMetadata parses the five tokens and ignores any that follow.
func ParseMetadata(tokens []byte) (m Metadata, ok bool) {
	all, padded := tokens, false
	for _, field := range [...]*uint64{&m.Deliveries, &m.StreamSeq, &m.ConsumerSeq, &m.Timestamp, &m.Pending} {
		digits, value := 0, uint64(0)
		for digits < len(tokens) && tokens[digits] != '.' {
			d := uint64(tokens[digits]) - '0'
			if d > 9 || value >= math.MaxUint64/10 && value > (math.MaxUint64-d)/10 {
				return Metadata{}, false
			}
			value = value*10 + d
			digits++
		}
		if digits == 0 {
			return Metadata{}, false
		}
		padded = padded || tokens[0] == '0' && digits > 1
		*field, tokens = value, tokens[min(digits+1, len(tokens)):]
	}
	if padded {
		m.Mark = markOf(all)
	}
	return m, true
}

// IsContinued reports whether metadata tokens are those of a part of a split delivery that other parts follow. Its
// count of pending messages has a leading zero.
func IsContinued(tokens []byte) bool {
	last := tokens[bytes.LastIndexByte(tokens, '.')+1:]
	return len(last) > 1 && last[0] == '0' && bytes.Count(tokens, []byte{'.'}) == 4
}

// ParseAckSubject returns the metadata in a whole reply subject of either form.
func ParseAckSubject(reply []byte) (m Metadata, ok bool) {
	const shortPrefix, longPrefix, metadata = 4, 6, 5 // tokens
	if !bytes.HasPrefix(reply, []byte(AckPrefix)) {
		return m, false
	}
	skip := shortPrefix
	if bytes.Count(reply, []byte{'.'})+1 != shortPrefix+metadata {
		skip = longPrefix
	}
	for range skip {
		dot := bytes.IndexByte(reply, '.')
		if dot < 0 {
			return m, false
		}
		reply = reply[dot+1:]
	}
	return ParseMetadata(reply)
}

// MessageTime returns the timestamp, or 0 for a placeholder. Tools that acknowledge by sequence make up the subject,
// with a number that is no time in nanoseconds of this century.
func (m *Metadata) MessageTime() int64 {
	const year2001 = 1e18
	if m.Timestamp < year2001 {
		return 0
	}
	return int64(m.Timestamp)
}
