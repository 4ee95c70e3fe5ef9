package jetstream

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// client is a NATS connection with helpers that fail the test on errors.
type client struct {
	testing.TB
	*nats.Conn
	clock *clocktest.Manual // the server's, or nil if it runs on real time
}

// timeout is how long a test waits for a message or a condition.
const timeout = 20 * time.Second

// call sends a request to the API and returns the answer.
func (c client) call(subject, body string, answer any) {
	c.Helper()
	m, err := c.Request("$JS.API."+subject, []byte(body), timeout)
	if err != nil {
		c.Fatalf("%s: %v", subject, err)
	}
	if err := json.Unmarshal(m.Data, answer); err != nil {
		c.Fatalf("%s: %s: %v", subject, m.Data, err)
	}
}

// refused wants a request to be answered with an error.
func (c client) refused(subject, body string, want *api.Error) {
	c.Helper()
	var r api.Response
	c.call(subject, body, &r)
	if r.Error == nil || r.Error.Code != want.Code || r.Error.Status != want.Status {
		c.Errorf("%s %s: %+v, want %+v", subject, body, r.Error, want)
	}
}

// consumer creates a consumer of stream S, or updates it.
func (c client) consumer(name, config string) *api.ConsumerInfo {
	c.Helper()
	var r api.ConsumerResponse
	c.call("CONSUMER.CREATE.S."+name, `{"stream_name":"S","config":{`+config+`}}`, &r)
	if r.Error != nil {
		c.Fatalf("%s: %v", config, r.Error)
	}
	return r.ConsumerInfo
}

func (c client) info(name string) *api.ConsumerInfo {
	c.Helper()
	var r api.ConsumerResponse
	c.call("CONSUMER.INFO.S."+name, "", &r)
	if r.Error != nil {
		c.Fatalf("info of %s: %v", name, r.Error)
	}
	return r.ConsumerInfo
}

// store publishes messages, each with its subject as the body, and waits until they are stored.
func (c client) store(subjects ...string) {
	c.Helper()
	for _, subject := range subjects {
		if _, err := c.Request(subject, []byte(subject), timeout); err != nil {
			c.Fatalf("%s: %v", subject, err)
		}
	}
}

// listen subscribes to a subject, by default to one of its own.
func (c client) listen(subject string) inbox {
	c.Helper()
	if subject == "" {
		subject = nats.NewInbox()
	}
	sub := natsgo.Subscribe(c.TB, c.Conn, subject)
	return inbox{c, sub}
}

// pull asks a consumer of stream S for messages.
func (c client) pull(name, body string) inbox {
	c.Helper()
	in := c.listen("")
	in.pull(name, body)
	return in
}

// awaitWaiting returns once a consumer has queued that many pull requests. Flush shows only that the server read them.
func (c client) awaitWaiting(name string, requests int) {
	c.Helper()
	c.await("pull requests to wait", 0, func() bool { return c.info(name).NumWaiting == requests })
}

// inbox is where a client gets messages.
type inbox struct {
	client
	*nats.Subscription
}

func (in inbox) pull(name, body string) {
	in.Helper()
	if err := in.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S."+name, in.Subject, []byte(body)); err != nil {
		in.Fatal(err)
	}
}

func (in inbox) next() *nats.Msg {
	in.Helper()
	m, err := in.NextMsg(timeout)
	if err != nil {
		in.Fatalf("at %s: %v", in.Subject, err)
	}
	return m
}

// line is a message in short: its body, or what the status says.
func line(m *nats.Msg) string {
	status := m.Header.Get("Status")
	if status == "" {
		return string(m.Data)
	}
	text := status + " " + m.Header.Get("Description")
	for _, name := range []string{wire.HeaderPendingMessages, wire.HeaderPendingBytes, wire.HeaderLastConsumer,
		wire.HeaderLastStream} {
		if value := m.Header.Get(name); value != "" {
			text += " " + value
		}
	}
	return text
}

// expect wants these messages to come next, and returns the last one.
func (in inbox) expect(lines ...string) (last *nats.Msg) {
	in.Helper()
	for _, want := range lines {
		last = in.next()
		if got := line(last); got != want {
			in.Fatalf("at %s: %q, want %q", in.Subject, got, want)
		}
	}
	return last
}

// nothing wants nothing to have come yet: a message to the inbox overtakes all that is on the way.
func (in inbox) nothing() {
	in.Helper()
	if err := in.Publish(in.Subject, []byte("marker")); err != nil {
		in.Fatal(err)
	}
	in.expect("marker")
}

// metadata parses the reply subject of a delivered message.
func metadata(t testing.TB, m *nats.Msg) wire.Metadata {
	t.Helper()
	tokens := strings.SplitN(m.Reply, ".", 5)
	p, ok := wire.ParseMetadata([]byte(tokens[len(tokens)-1]))
	if !ok || tokens[0] != "$JS" || tokens[1] != "ACK" || tokens[2] != "S" {
		t.Fatalf("reply subject %q", m.Reply)
	}
	return p
}

// ack sends an acknowledgement and waits for its confirmation.
func (c client) ack(m *nats.Msg, body string) {
	c.Helper()
	if r, err := c.Request(m.Reply, []byte(body), timeout); err != nil || len(r.Data) > 0 {
		c.Fatalf("answer %q to %s: %v", body, m.Reply, err)
	}
}

func subjects(n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprint("s.", i+1)
	}
	return all
}
