package renumber

import (
	"bytes"
	"strconv"
)

// Ack is an ack subject, cut around its consumer sequence.
type Ack struct {
	consumer, before, after []byte
	Sequence                int64
}

// CutAck cuts "<consumer>.<deliveries>.<stream sequence>.<consumer sequence>.<time>.<pending>".
func CutAck(reply []byte) (ack Ack, ok bool) {
	var dots [5]int // from the end
	end := len(reply)
	for i := range dots {
		end = bytes.LastIndexByte(reply[:end], '.')
		if end < 0 {
			return ack, false
		}
		dots[i] = end
	}
	sequence, err := strconv.ParseUint(string(reply[dots[2]+1:dots[1]]), 10, 62)
	return Ack{reply[:dots[4]], reply[:dots[2]+1], reply[dots[1]:], int64(sequence)}, err == nil
}

// StreamSequence returns that token.
func (a *Ack) StreamSequence() []byte {
	tokens := a.before[:len(a.before)-1]
	return tokens[bytes.LastIndexByte(tokens, '.')+1:]
}

// WithSequence returns the subject with another consumer sequence.
func (a *Ack) WithSequence(n int64) []byte {
	reply := make([]byte, 0, len(a.before)+20+len(a.after))
	return append(strconv.AppendInt(append(reply, a.before...), n, 10), a.after...)
}
