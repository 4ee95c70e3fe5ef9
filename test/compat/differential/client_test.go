package differential

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/test/kit/wire"
)

// A request is one published message and the rule for when its response is complete.
type request struct {
	operation string // names the request in reports and in the table of intended differences
	subject   string
	headers   []string // "Name: value"
	body      string
	// replySuffix is appended to the reply subject.
	replySuffix string
	// listen subscribes to subject instead of publishing to it.
	listen bool
	// complete reports whether a response of any number of messages is complete. If it is nil, the response is exactly
	// one message.
	complete func([]message) bool
}

func (r request) String() string {
	text := r.subject
	if r.replySuffix != "" {
		text += " reply " + r.replySuffix
	}
	if len(r.headers) > 0 {
		text += fmt.Sprintf(" %q", r.headers)
	}
	return strings.TrimSpace(text + " " + r.body)
}

// A message is a MSG or HMSG from a server.
type message struct {
	subject, reply string
	status         string   // such as "404 No Messages"
	headers        []string // "Name: value"
	body           string
}

// client is a connection that controls which requests share a write. It is not safe for concurrent use.
type client struct {
	conn     net.Conn
	in       *bufio.Reader
	lastID   int
	received map[string][]message // by subscription id
	pongs    int                  // how many are awaited
}

func dial(addr, user string) (*client, error) {
	conn, err := net.DialTimeout("tcp", addr, *timeout)
	if err != nil {
		return nil, err
	}
	c := &client{conn: conn, in: bufio.NewReader(conn), received: make(map[string][]message)}
	login := wire.Login(`"headers":true,"no_responders":true,"pass":"secret","user":` + strconv.Quote(user))
	return c, c.sendAndFlush(login)
}

// observe subscribes to a subject for the life of the connection. The messages gather in received[subject].
func (c *client) observe(subject string) error {
	return c.sendAndFlush(fmt.Sprintf("SUB %s %s\r\n", subject, subject))
}

// exchange sends requests and returns the messages that answer each. Pipelined requests share one write; otherwise
// each waits for the response to the one before.
func (c *client) exchange(requests []request, pipelined bool) ([][]message, error) {
	var out, unsubscribe strings.Builder
	ids := make([]string, len(requests))
	for i, r := range requests {
		c.lastID++
		ids[i] = strconv.Itoa(c.lastID)
		out.WriteString(r.encode(ids[i]))
		fmt.Fprintf(&unsubscribe, "UNSUB %s\r\n", ids[i])
		if pipelined && i < len(requests)-1 {
			continue
		}
		if err := c.send(out.String()); err != nil {
			return nil, err
		}
		out.Reset()
		for j, id := range ids[:i+1] {
			if err := c.await(requests[j], id); err != nil {
				return nil, err
			}
		}
	}
	responses := make([][]message, len(requests))
	for i, id := range ids {
		responses[i] = c.received[id]
		delete(c.received, id)
	}
	return responses, c.send(unsubscribe.String())
}

func (c *client) await(r request, id string) error {
	complete := r.complete
	if complete == nil {
		complete = func(got []message) bool { return len(got) > 0 }
	}
	for !complete(c.received[id]) {
		if err := c.read(); err != nil {
			return fmt.Errorf("%s: the response is incomplete (%w) after %+v", r, err, c.received[id])
		}
	}
	return nil
}

// encode returns the protocol text of the request and of a subscription to its response.
func (r request) encode(id string) string {
	if r.listen {
		return fmt.Sprintf("SUB %s %s\r\n", r.subject, id)
	}
	reply := inboxPrefix + id + r.replySuffix
	subscribe := fmt.Sprintf("SUB %s %s\r\n", reply, id)
	if len(r.headers) == 0 {
		return subscribe + wire.PubReply(r.subject, reply, r.body)
	}
	return subscribe + wire.HPub(r.subject+" "+reply, "NATS/1.0\r\n"+strings.Join(r.headers, "\r\n")+"\r\n\r\n", r.body)
}

const inboxPrefix = "_INBOX."

func (c *client) send(text string) error {
	if err := c.conn.SetDeadline(time.Now().Add(*timeout)); err != nil {
		return err
	}
	_, err := io.WriteString(c.conn, text)
	return err
}

// sendAndFlush returns when the server has read text, and everything that it had sent by then has been received.
func (c *client) sendAndFlush(text string) error {
	err := c.send(text + "PING\r\n")
	for c.pongs++; err == nil && c.pongs > 0; {
		err = c.read()
	}
	return err
}

// read handles one operation from the server.
func (c *client) read() error {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return err
	}
	size, isMessage := wire.PayloadSize([]byte(line))
	switch {
	case isMessage:
		payload := make([]byte, size+len("\r\n"))
		if _, err := io.ReadFull(c.in, payload); err != nil {
			return err
		}
		fields := strings.Fields(line)
		c.received[fields[2]] = append(c.received[fields[2]], parseMessage(fields, string(payload[:size])))
	case line == "PING\r\n":
		return c.send("PONG\r\n")
	case line == "PONG\r\n":
		c.pongs--
	case strings.HasPrefix(line, "-ERR"):
		return fmt.Errorf("the server sent %q", line)
	}
	return nil
}

func parseMessage(fields []string, payload string) message {
	m := message{subject: fields[1], body: payload}
	sizes := 1
	if fields[0] == "HMSG" {
		sizes = 2
		var block string
		block, m.body, _ = strings.Cut(payload, "\r\n\r\n")
		m.status, m.headers = parseHeaders(block)
	}
	if len(fields) > 3+sizes {
		m.reply = fields[3]
	}
	return m
}

func parseHeaders(block string) (status string, headers []string) {
	lines := strings.Split(strings.TrimRight(block, "\r\n"), "\r\n")
	return strings.TrimSpace(strings.TrimPrefix(lines[0], "NATS/1.0")), lines[1:]
}
