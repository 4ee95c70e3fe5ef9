package peerproto

import (
	"bytes"
	"encoding/binary"
	"math"
)

// Parser parses the operations of one connection. It keeps no state between calls, and its fields may change between
// them.
type Parser struct {
	Dialect        Dialect
	MaxControlLine int // bytes after the verb and its separator
	MaxConnectLine int // the same for CONNECT, if it is larger
	MaxPayload     int // bytes of header block and body
	// ImpliedAccount is set if operations carry no account: on leaf connections and per-account routes.
	ImpliedAccount bool
	// UnsubOrigin is set if LS- carries an origin.
	UnsubOrigin bool
}

// verb describes one operation name.
type verb struct {
	text     string // in lower case; a final space stands for a space or tab
	kind     Kind
	dialects Dialect
	leaf     bool
	sizes    int // number of sizes that end the line
}

const anyDialect = Route | Gateway | Leaf

// verbs has the most frequent verb first.
var verbs = [...]verb{
	{text: "rmsg ", kind: OpMessage, dialects: Route | Gateway, sizes: 1},
	{text: "hmsg ", kind: OpMessage, dialects: anyDialect, sizes: 2},
	{text: "rs+ ", kind: OpSub, dialects: Route | Gateway},
	{text: "rs- ", kind: OpUnsub, dialects: Route | Gateway},
	{text: "lmsg ", kind: OpMessage, dialects: Route, leaf: true, sizes: 2},
	{text: "lmsg ", kind: OpMessage, dialects: Leaf, leaf: true, sizes: 1},
	{text: "ls+ ", kind: OpSub, dialects: Route | Leaf, leaf: true},
	{text: "ls- ", kind: OpUnsub, dialects: Route | Leaf, leaf: true},
	{text: "ping", kind: OpPing, dialects: anyDialect},
	{text: "pong", kind: OpPong, dialects: anyDialect},
	{text: "rj+ ", kind: OpMark, dialects: Route | Gateway},
	{text: "rj- ", kind: OpUnmark, dialects: Route | Gateway},
	{text: "info", kind: OpInfo, dialects: anyDialect},
	{text: "connect", kind: OpConnect, dialects: anyDialect},
	{text: "-err ", kind: OpErr, dialects: anyDialect},
	{text: "a+ ", kind: OpAccountSub, dialects: anyDialect},
	{text: "a- ", kind: OpAccountEnd, dialects: anyDialect},
	{text: "+ok", kind: OpIgnored, dialects: anyDialect},
	{text: "sub ", kind: OpIgnored, dialects: anyDialect},
	{text: "unsub ", kind: OpIgnored, dialects: anyDialect},
	{text: "pub ", kind: OpIgnored, dialects: anyDialect, sizes: 1},
	{text: "hpub ", kind: OpIgnored, dialects: anyDialect, sizes: 2},
}

// The first four bytes of a message without headers.
const (
	wordRMSG = 'R' | 'M'<<8 | 'S'<<16 | 'G'<<24
	wordLMSG = 'L' | 'M'<<8 | 'S'<<16 | 'G'<<24
)

// Next parses the operation at the start of b into op and returns its length. It returns zero and no error if the
// operation is incomplete. How a stream is split affects neither its operations nor the error that ends it.
func (p *Parser) Next(b []byte, op *Op) (int, error) {
	word := uint32(wordRMSG)
	if p.Dialect == Leaf {
		word = wordLMSG
	}
	if len(b) > 4 && binary.LittleEndian.Uint32(b) == word && b[4] == ' ' && usualMessages {
		if n := p.usual(b, op); n > 0 {
			return n, nil
		}
	}
	n, err := p.parse(b, op)
	if n > len(b) {
		return 0, nil
	}
	return n, err
}

// Missing returns the length that the incomplete operation at the start of b must reach. It is exact once the control
// line of a message is complete.
func (p *Parser) Missing(b []byte) int {
	var op Op
	n, _ := p.parse(b, &op)
	return max(n, len(b)+1)
}

// Length returns the length of the message at the start of b, for which Next has returned ErrPayload. It returns 0 if
// the message has another fault.
func (p *Parser) Length(b []byte) int {
	unlimited := *p
	unlimited.MaxPayload = math.MaxInt
	n, _ := unlimited.parse(b, new(Op))
	return n
}

// parse is Next, except that it returns the full length of a message whose payload is incomplete.
func (p *Parser) parse(b []byte, op *Op) (int, error) {
	v, err := p.verb(b)
	if v == nil {
		return 0, err
	}
	start := len(v.text)
	eol := bytes.IndexByte(b, '\n')
	end := eol
	if eol < 0 {
		end = len(b)
	}
	if end > start && b[end-1] == '\r' {
		end--
	}
	if end-start > p.MaxControlLine && (v.kind != OpConnect || end-start > p.MaxConnectLine) {
		return 0, ErrControlLine
	}
	if eol < 0 {
		return 0, nil
	}
	*op = Op{Kind: v.kind, Leaf: v.leaf, Line: b[:end]}
	switch {
	case v.sizes > 0:
		return p.message(b, v, eol+1, op)
	case v.kind == OpSub, v.kind == OpUnsub:
		if !p.interest(b[start:end], op) {
			return 0, ErrArguments
		}
	case v.kind == OpMark, v.kind == OpUnmark:
		valid := p.interest(b[start:end], op)
		if !valid || op.Queue != nil {
			return 0, ErrArguments
		}
	case v.kind == OpAccountSub, v.kind == OpAccountEnd:
		op.Account, _ = cutField(b[start:end])
	case v.kind == OpInfo, v.kind == OpConnect, v.kind == OpErr:
		op.Arg = trim(b[start:end])
	}
	return eol + 1, nil
}

// verb recognises the verb at the start of b. It returns nil and no error while b may be the beginning of one.
func (p *Parser) verb(b []byte) (*verb, error) {
	err := ErrUnknownOperation
next:
	for i := range verbs {
		v := &verbs[i]
		if v.dialects&p.Dialect == 0 {
			continue
		}
		for j := range len(v.text) {
			if j == len(b) {
				err = nil
				continue next
			}
			c, want := b[j], v.text[j]
			if c != want && (c != '\t' || want != ' ') && (c < 'A' || c > 'Z' || c|0x20 != want) {
				continue next
			}
		}
		return v, nil
	}
	return nil, err
}

// interest parses "[origin] [account] subject [queue [weight]]".
func (p *Parser) interest(args []byte, op *Op) bool {
	if op.Leaf && p.Dialect == Route && (op.Kind == OpSub || p.UnsubOrigin) {
		op.Origin, args = cutField(args)
	}
	if !p.ImpliedAccount {
		op.Account, args = cutField(args)
	}
	op.Subject, args = cutField(args)
	op.Queue, args = cutField(args)
	if op.Kind == OpSub && op.Queue != nil {
		var weight []byte
		if weight, args = cutField(args); weight == nil {
			return false
		}
		op.Weight = parseWeight(weight)
	}
	return op.Subject != nil && len(trim(args)) == 0
}

// message parses the rest of a message whose control line is in op and whose payload begins at body.
func (p *Parser) message(b []byte, v *verb, body int, op *Op) (int, error) {
	start := len(v.text)
	size, sizesAt, regular := lastSize(op.Line, start)
	if v.sizes == 2 && size >= 0 {
		var single bool
		op.HeaderSize, sizesAt, single = lastSize(op.Line[:sizesAt-1], start)
		regular = regular && single && op.HeaderSize > 0 && bytes.IndexByte(op.Line[sizesAt:], ' ') > 0
	}
	if size < 0 || op.HeaderSize < 0 || op.HeaderSize > size {
		return 0, ErrArguments
	}
	if size > p.MaxPayload {
		return 0, ErrPayload
	}
	tailAt := sizesAt
	if v.kind == OpMessage {
		args := b[start : sizesAt-1]
		if op.Leaf && p.Dialect == Route {
			op.Origin, args = cutField(args)
		}
		if !p.ImpliedAccount {
			op.Account, args = cutField(args)
		}
		if op.Subject, args = cutField(args); op.Subject == nil || len(args) > 0 && !op.replyAndQueues(args) {
			return 0, ErrArguments
		}
		if op.Reply != nil {
			tailAt -= len(op.Reply) + 1
			regular = regular && &b[tailAt] == &op.Reply[0] && b[sizesAt-1] == ' '
		}
	}
	end := body + size + 2
	if len(b) < end {
		return end, nil
	}
	if b[end-2] != '\r' || b[end-1] != '\n' {
		return 0, ErrPayloadEnd
	}
	op.Payload = b[body : end-2]
	if regular && len(op.Line)+2 == body {
		op.Tail = b[tailAt:end]
	}
	return end, nil
}

// replyAndQueues parses "", "reply", "+ reply queue..." or "| queue...".
func (op *Op) replyAndQueues(args []byte) bool {
	first, args := cutField(args)
	switch args = trim(args); {
	case len(args) == 0:
		op.Reply = first
		return true
	case len(first) > 1:
		return false
	case first[0] == '+':
		op.Reply, args = cutField(args)
		args = trim(args)
	case first[0] != '|':
		return false
	}
	if len(args) > 0 {
		op.Queue = singleSpaced(args)
	}
	return true
}
