package line

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/trellismq/trellis/core/codec"
)

// These errors do not quote the line, which may hold a password.
var (
	errVerb   = errors.New("a line begins with login, pub, sub or unsub")
	errEscape = errors.New(`a backslash must be followed by n, r or another backslash`)
)

// lineCodec implements codec.Codec.
type lineCodec struct {
	lines *atomic.Uint64 // received by the server
}

func (c lineCodec) Decode(p []byte) (codec.Op, int, error) {
	line, _, complete := bytes.Cut(p, []byte("\n"))
	if !complete {
		return nil, 0, nil
	}
	c.lines.Add(1)
	op, err := parse(line)
	return op, len(line) + 1, err
}

func (lineCodec) AppendGreeting(dst, _ []byte) []byte { return dst }

func (lineCodec) AppendOK(dst []byte) []byte { return append(dst, "ok\n"...) }

func (lineCodec) AppendError(dst []byte, err codec.Error) []byte {
	return fmt.Appendf(dst, "error %s %s\n", err.Code, escape([]byte(err.Text)))
}

func (lineCodec) AppendMessage(dst []byte, _ codec.Subscribe, m codec.Message) []byte {
	return fmt.Appendf(dst, "msg %s %s\n", escape(m.Subject), escape(m.Payload))
}

// parse returns the operation of a line, or nil for an empty one.
func parse(line []byte) (codec.Op, error) {
	line = bytes.TrimPrefix(line, []byte("\ufeff")) // a saved file may be piped in
	line, err := unescape(bytes.TrimSuffix(line, []byte("\r")))
	if err != nil || len(line) == 0 {
		return nil, err
	}
	verb, arguments, _ := bytes.Cut(line, []byte(" "))
	first, rest, _ := bytes.Cut(arguments, []byte(" "))
	switch string(verb) {
	case "login":
		return codec.Login{User: string(first), Password: string(rest)}, nil
	case "pub":
		return codec.Publish{Subject: first, Payload: rest}, nil
	case "sub":
		return codec.Subscribe{Subject: string(arguments)}, nil
	case "unsub":
		return codec.Unsubscribe{Subject: string(arguments)}, nil
	}
	return nil, errVerb
}
