package lineprotocol

import (
	"bytes"
	"fmt"

	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/netio"
	"github.com/trellismq/trellis/internal/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// maxLine is the longest line in bytes.
const maxLine = 4096

// Protocol describes the line protocol to a session manager.
var Protocol = session.Protocol{
	Type:     "LINE",
	Framer:   framer{},
	NewCodec: func(c *session.Conn) session.Codec { return &codec{conn: c} },
}

type framer struct{}

func (framer) AppendFrame(dst, _ []byte, m *delivery.Message) []byte {
	return fmt.Appendf(dst, "msg %s %s\n", m.Subject, bytes.ReplaceAll(m.Body(), []byte("\n"), []byte(" ")))
}

type codec struct {
	session.BaseCodec
	conn *session.Conn
}

func (c *codec) EncodeError(err *session.Error) string { return fmt.Sprintf("error %d\n", err.Code) }

func (c *codec) Accepted() { c.conn.Reply("ok\n") }

func (c *codec) Missing(p []byte) int { return len(p) + 1 }

func (c *codec) Decode(p []byte) (n int, status netio.Status) {
	for status == netio.More {
		line, _, complete := bytes.Cut(p[n:], []byte("\n"))
		if len(line) > maxLine {
			return n, c.fail()
		}
		if !complete {
			break
		}
		verb, arguments, _ := bytes.Cut(line, []byte(" "))
		if string(verb) != "pub" {
			if status = c.conn.Drain(); status != netio.More {
				break
			}
		}
		n += len(line) + 1
		status = c.execute(string(verb), arguments)
	}
	return n, status
}

func (c *codec) execute(verb string, arguments []byte) netio.Status {
	first, rest, _ := bytes.Cut(arguments, []byte(" "))
	switch verb {
	case "login":
		credentials := auth.Attempt{User: string(first), Password: string(rest)}
		return c.conn.Offload(func() {
			if c.conn.Authenticate(credentials, "") && c.conn.Establish(session.Options{Echo: true, Acks: true}) {
				c.Accepted()
			}
		})
	case "sub":
		if err := c.conn.Subscribe(string(first), "", first); err != nil {
			c.conn.Report(err)
		} else {
			c.Accepted()
		}
		return netio.More
	case "pub":
		return c.conn.Publish(first, nil, nil, rest)
	}
	return c.fail()
}

func (c *codec) fail() netio.Status {
	c.conn.Fail(&session.Error{Code: session.CodeProtocol, Text: "invalid line"}, session.ProtocolViolation)
	return netio.Closed
}
