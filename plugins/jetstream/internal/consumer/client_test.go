package consumer_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// client is a connection that speaks the NATS protocol. nats.go cannot be used in parallel on virtual clocks, because
// it pools its timers.
type client struct {
	tb      testing.TB
	conn    net.Conn
	lastSID int

	mu       sync.Mutex
	received map[string][]message // by sid
}

func connect(tb testing.TB, b *broker.Broker) *client {
	c := &client{tb: tb, conn: must(b.InProcessConn()), received: make(map[string][]message)}
	go c.read()
	c.write(`CONNECT {"verbose":false,"headers":true,"protocol":1}` + "\r\n")
	return c
}

func (c *client) read() {
	r := bufio.NewReader(c.conn)
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		fields := strings.Fields(line)
		if fields[0] != "MSG" && fields[0] != "HMSG" {
			continue
		}
		pop := func() int {
			last := fields[len(fields)-1]
			fields = fields[:len(fields)-1]
			return must(strconv.Atoi(last))
		}
		size, headerSize := pop(), 0
		if fields[0] == "HMSG" {
			headerSize = pop()
		}
		payload := make([]byte, size+len("\r\n"))
		if _, err := io.ReadFull(r, payload); err != nil {
			return
		}
		c.mu.Lock()
		c.received[fields[2]] = append(c.received[fields[2]], message{
			subject: fields[1], reply: strings.Join(fields[3:], ""),
			header: string(payload[:headerSize]), body: string(payload[headerSize:size]),
		})
		c.mu.Unlock()
	}
}

// write returns when the server has done all that it can do without the passing of time.
func (c *client) write(text string) {
	must(io.WriteString(c.conn, text))
	synctest.Wait()
}

// publish sends messages in one write.
func (c *client) publish(messages ...message) {
	var text strings.Builder
	for _, m := range messages {
		if m.header == "" {
			fmt.Fprintf(&text, "PUB %s %s %d\r\n%s\r\n", m.subject, m.reply, len(m.body), m.body)
			continue
		}
		payload := m.header + m.body
		fmt.Fprintf(&text, "HPUB %s %s %d %d\r\n%s\r\n", m.subject, m.reply, len(m.header), len(payload), payload)
	}
	c.write(text.String())
}

// answer responds to some messages with the same body.
func (c *client) answer(body string, to ...message) {
	var responses []message
	for _, m := range to {
		responses = append(responses, message{subject: m.reply, body: body})
	}
	c.publish(responses...)
}

func (c *client) ack(messages ...message) { c.answer("+ACK", messages...) }

// confirmed sends an acknowledgement as a request, and reports whether it is answered.
func (c *client) confirmed(subject, body string) bool {
	in := c.newInbox()
	defer in.leave()
	c.publish(message{subject: subject, reply: in.subject, body: body})
	return len(in.take()) == 1
}

type message struct{ subject, reply, header, body string }

// String returns the status of a message, or its body. A repeated delivery ends with its count, as in "body#2".
func (m message) String() string {
	if status, isStatus := strings.CutPrefix(m.header, "NATS/1.0 "); isStatus {
		status, _, _ = strings.Cut(status, "\r\n")
		return status
	}
	if n := m.metadata().Deliveries; n > 1 {
		return fmt.Sprintf("%.40s#%d", m.body, n)
	}
	return fmt.Sprintf("%.40s", m.body)
}

func (m message) metadata() wire.Metadata {
	parsed, _ := wire.ParseAckSubject([]byte(m.reply))
	return parsed
}

// fields returns the values of a header field.
func (m message) fields(name string) (values []string) {
	for line := range strings.SplitSeq(m.header, "\r\n") {
		if value, found := strings.CutPrefix(line, name+":"); found {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

func (m message) field(name string) string { return strings.Join(m.fields(name), ",") }

func headerBlock(fields ...string) string {
	return "NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n"
}

func statusBlock(status string) string { return "NATS/1.0 " + status + "\r\n\r\n" }

// inbox is one subscription.
type inbox struct {
	*client
	subject, sid string
}

func (c *client) listen(subject string) *inbox {
	c.lastSID++
	in := &inbox{c, subject, fmt.Sprint(c.lastSID)}
	c.write(fmt.Sprintf("SUB %s %s\r\n", subject, in.sid))
	return in
}

func (c *client) newInbox() *inbox { return c.listen(fmt.Sprint("_INBOX.", c.lastSID)) }
func (in *inbox) leave()           { in.write("UNSUB " + in.sid + "\r\n") }

// pullRequest asks the consumer C for messages.
func (in *inbox) pullRequest(body string) message {
	return message{subject: "$JS.API.CONSUMER.MSG.NEXT.S.C", reply: in.subject, body: body}
}

// pull sends a pull request with a new inbox.
func (c *client) pull(body string) *inbox {
	in := c.newInbox()
	c.publish(in.pullRequest(body))
	return in
}

// take returns the messages since the last call.
func (in *inbox) take() []message {
	synctest.Wait()
	in.mu.Lock()
	defer in.mu.Unlock()
	messages := in.received[in.sid]
	delete(in.received, in.sid)
	return messages
}

// expect checks the messages since the last call.
func (in *inbox) expect(want ...string) []message {
	in.tb.Helper()
	return in.expectAs(message.String, want)
}

// expectEvents checks the advisories since the last call by their kinds, such as "CREATED".
func (in *inbox) expectEvents(want ...string) []message {
	in.tb.Helper()
	return in.expectAs(func(m message) string { return strings.Split(m.subject, ".")[4] }, want)
}

func (in *inbox) expectAs(describe func(message) string, want []string) []message {
	in.tb.Helper()
	messages := in.take()
	var got []string
	for _, m := range messages {
		got = append(got, describe(m))
	}
	if !slices.Equal(got, want) {
		in.tb.Fatalf("on %s: got %q, want %q", in.subject, got, want)
	}
	return messages
}
