package peerproto

import (
	"encoding/json"
	"strconv"
	"strings"
)

const crlf = "\r\n"

// The fixed lines.
const (
	PingLine = "PING\r\n"
	PongLine = "PONG\r\n"
)

// AppendPrefix appends "HMSG [account ]subject ", which begins every message on a subject. An empty account is left
// out.
func AppendPrefix(dst []byte, account string, subject []byte) []byte {
	dst = append(dst, "HMSG "...)
	if account != "" {
		dst = append(append(dst, account...), ' ')
	}
	return append(append(dst, subject...), ' ')
}

// AppendOriginPrefix is AppendPrefix for a leaf node's messages on a route: "LMSG origin [account ]subject ". Only
// AppendMessageLine takes such a prefix.
func AppendOriginPrefix(dst []byte, origin, account string, subject []byte) []byte {
	dst = append(append(append(dst, "LMSG "...), origin...), ' ')
	if account != "" {
		dst = append(append(dst, account...), ' ')
	}
	return append(append(dst, subject...), ' ')
}

// HasOrigin reports whether a prefix is from AppendOriginPrefix.
func HasOrigin(prefix []byte) bool { return prefix[0] == 'L' }

// AppendVerb appends a prefix from AppendPrefix, with the verb that d has for a message with or without headers.
func (d Dialect) AppendVerb(dst, prefix []byte, headers bool) []byte {
	at := len(dst)
	dst = append(dst, prefix...)
	switch {
	case headers:
	case d == Leaf:
		dst[at] = 'L'
	default:
		dst[at] = 'R'
	}
	return dst
}

// MessageLine is the part of a control line that differs between messages on one subject.
type MessageLine struct {
	Reply       []byte
	ReplyPrefix []byte // leads the response back across a gateway
	Queues      []byte // separated by spaces
	// Stored is the subject that clients see instead of the routed one. It is sent only with a JetStream reply.
	Stored           []byte
	HeaderSize, Size int
}

// AppendMessageLine appends a whole control line, given a prefix from AppendPrefix.
func (d Dialect) AppendMessageLine(dst, prefix []byte, l *MessageLine) []byte {
	twoSizes := l.HeaderSize > 0 || HasOrigin(prefix)
	dst = d.AppendVerb(dst, prefix, twoSizes)
	if len(l.Reply) > 0 {
		if len(l.Queues) > 0 {
			dst = append(dst, "+ "...)
		}
		dst = append(append(dst, l.ReplyPrefix...), l.Reply...)
		if len(l.Stored) > 0 && IsAck(l.Reply) {
			if _, stored := SplitAck(l.Reply); stored == nil {
				dst = append(append(dst, '@'), l.Stored...)
			}
		}
		dst = append(dst, ' ')
	} else if len(l.Queues) > 0 {
		dst = append(dst, "| "...)
	}
	if len(l.Queues) > 0 {
		dst = append(append(dst, l.Queues...), ' ')
	}
	if twoSizes {
		dst = append(appendNumber(dst, l.HeaderSize), ' ')
	}
	return append(appendNumber(dst, l.Size), crlf...)
}

// AppendQueues appends as many groups as fit into a queue list of limit bytes, and returns their number. With
// groupsOnly, the list is marked; see [IsGroupsOnly].
func AppendQueues(dst []byte, groups [][]byte, groupsOnly bool, limit int) (extended []byte, n int) {
	start := len(dst)
	for ; n < len(groups); n++ {
		end := len(dst)
		if n == 0 && groupsOnly {
			dst = append(dst, groups[0]...)
		}
		if len(dst) > start {
			dst = append(dst, ' ')
		}
		dst = append(dst, groups[n]...)
		if len(dst)-start > limit {
			return dst[:end], n
		}
	}
	return dst, n
}

// appendNumber is faster than strconv for three digits.
func appendNumber(dst []byte, n int) []byte {
	if n >= 100 && n < 1000 {
		return append(dst, '0'+byte(n/100), '0'+byte(n/10%10), '0'+byte(n%10))
	}
	return strconv.AppendInt(dst, int64(n), 10)
}

// AppendInterest appends RS+, or RS- if count is zero; on a leaf connection LS+ or LS-. The count is the weight of a
// queue group. An empty account or queue is left out.
func (d Dialect) AppendInterest(dst []byte, account, subject, queue string, count int) []byte {
	verb := [...]byte{'R', 'S', '+', ' '}
	if d == Leaf {
		verb[0] = 'L'
	}
	if count == 0 {
		verb[2] = '-'
	}
	dst = append(dst, verb[:]...)
	if account != "" {
		dst = append(append(dst, account...), ' ')
	}
	dst = append(dst, subject...)
	if queue != "" {
		dst = append(append(dst, ' '), queue...)
		if count > 0 {
			dst = appendNumber(append(dst, ' '), min(count, MaxWeight))
		}
	}
	return append(dst, crlf...)
}

// AppendOriginInterest is AppendInterest for the interest of a leaf node on a route: LS+ or LS- with its origin.
func AppendOriginInterest(dst []byte, origin, account, subject, queue string, count int) []byte {
	if account != "" {
		origin += " " + account
	}
	return Leaf.AppendInterest(dst, origin, subject, queue, count)
}

// ToStreamMark changes RS+ or RS- of plain interest into RJ+ or RJ-. Those say whether that interest, which must have
// been announced before, may lead to a JetStream stream. Only a peer with Extensions.Audiences takes them.
func ToStreamMark(line []byte) { line[1] = 'J' }

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// ErrLine returns the line -ERR 'text'.
func ErrLine(text string) []byte { return []byte("-ERR '" + lineBreaks.Replace(text) + "'" + crlf) }

// Line returns the INFO line.
func (i *Info) Line() []byte { return documentLine("INFO ", i) }

// Line returns the CONNECT line.
func (c *Connect) Line() []byte { return documentLine("CONNECT ", c) }

func documentLine(verb string, document any) []byte {
	text, _ := json.Marshal(document) // strings, numbers and lists always encode
	return append(append([]byte(verb), text...), crlf...)
}
