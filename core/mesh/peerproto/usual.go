package peerproto

import (
	"encoding/binary"
	"math/bits"

	"github.com/trellismq/trellis/internal/base/fastpath"
)

var usualMessages = fastpath.Enabled("usual-rmsg")

// usual parses, in one pass, a complete RMSG, or a leaf connection's LMSG, with single spaces, CRLF, and at most a
// reply or one queue group. It returns 0 for anything else, which parse handles.
// b begins with the verb and a space.
func (p *Parser) usual(b []byte, op *Op) int {
	const start = len("RMSG ")
	var account, subject, reply, queue []byte
	at := start
	if !p.ImpliedAccount {
		if account, at = spacedField(b, at); account == nil {
			return 0
		}
	}
	if subject, at = spacedField(b, at); subject == nil {
		return 0
	}
	tail := at
	size, eol := leadingSize(b, at)
	if size < 0 {
		if reply, at = spacedField(b, at); len(reply) == 1 && reply[0] == '|' {
			queue, at = spacedField(b, at)
			reply, tail = nil, at
		}
		if size, eol = leadingSize(b, at); size < 0 || reply == nil && queue == nil {
			return 0
		}
	}
	body := eol + 2
	end := body + size + 2
	if size > p.MaxPayload || eol-start > p.MaxControlLine || end > len(b) ||
		b[eol+1] != '\n' || b[end-2] != '\r' || b[end-1] != '\n' {
		return 0
	}
	op.Kind, op.Leaf, op.Weight, op.HeaderSize = OpMessage, p.Dialect == Leaf, 0, 0
	op.Line, op.Arg, op.Origin = b[:eol], nil, nil
	op.Account, op.Subject, op.Reply, op.Queue = account, subject, reply, queue
	op.Payload, op.Tail = b[body:end-2], b[tail:end]
	return end
}

// spacedField returns the field at offset at, and the offset after the space that ends it. The field is nil if it is
// empty, ends otherwise, or reaches into the last eight bytes of b.
func spacedField(b []byte, at int) (field []byte, next int) {
	for i := at; i+8 <= len(b); i += 8 {
		if low := lowBytes(binary.LittleEndian.Uint64(b[i:])); low != 0 {
			if i += bits.TrailingZeros64(low) >> 3; i > at && b[i] == ' ' {
				return b[at:i], i + 1
			}
			break
		}
	}
	return nil, at
}

// leadingSize returns the number at offset at and the offset of the CR after it. The size is -1 if there is none.
func leadingSize(b []byte, at int) (size, eol int) {
	for eol = at; eol < len(b) && b[eol]-'0' <= 9 && eol-at < maxSizeDigits; eol++ {
		size = size*10 + int(b[eol]-'0')
	}
	if eol == at || eol == len(b) || b[eol] != '\r' {
		return -1, eol
	}
	return size, eol
}
