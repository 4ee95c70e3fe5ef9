//go:build integration

package streams

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
)

// streams is the configuration of most tests.
const streams = "server_name: n1\njetstream { store_dir: data }\n"

// client asks the API as stock clients do, and reads what comes as it is written.
type client struct {
	testing.TB
	*nats.Conn
}

// start runs a broker and connects to it.
func start(tb testing.TB, config string) (*server.Server, *client) {
	tb.Helper()
	s := server.Start(tb, server.Options{Config: config})
	return s, connect(tb, s, "")
}

// serve runs a server with streams in this process, and connects to it.
func serve(tb testing.TB) *client {
	tb.Helper()
	config := fmt.Sprintf("server_name: n1\njetstream { store_dir: %q }\n", tb.TempDir())
	return connect(tb, virtual.StartRealTime(tb, server.Options{Config: config}), "")
}

// startIn is start in a folder that outlives the server.
func startIn(tb testing.TB, dir string) (*server.Server, *client) {
	tb.Helper()
	s := server.Start(tb, server.Options{Config: streams, Dir: dir})
	return s, connect(tb, s, "")
}

func connect(tb testing.TB, s *server.Server, credentials string) *client {
	tb.Helper()
	return &client{tb, natsgo.Connect(tb, s.URL(credentials))}
}

// in returns the client for a subtest.
func (c *client) in(tb testing.TB) *client { return &client{tb, c.Conn} }

// ask sends a request and returns the body of the answer.
func (c *client) ask(subject, body string) string {
	c.Helper()
	m, err := c.Request(subject, []byte(body), natsgo.Patience)
	if err != nil {
		c.Fatalf("%s %.200s: %v", subject, body, err)
	}
	return string(m.Data)
}

// call is ask for the API: the subject begins behind its prefix.
func (c *client) call(subject, body string) document {
	c.Helper()
	return document{c.TB, c.ask("$JS.API."+subject, body)}
}

// done is call for what has to succeed.
func (c *client) done(subject, body string) document {
	c.Helper()
	d := c.call(subject, body)
	if d.get("error") != "" {
		c.Fatalf("%s %.200s: %s", subject, body, d.text)
	}
	return d
}

// refused expects an error with this number and, unless it is empty, text.
func (c *client) refused(subject, body string, code int, text string) document {
	c.Helper()
	d := c.call(subject, body)
	d.isError(code, text)
	return d
}

// create makes a stream with further settings: `"subjects":["a.>"]`.
func (c *client) create(name, settings string) document {
	c.Helper()
	if settings != "" {
		settings = "," + settings
	}
	return c.done("STREAM.CREATE."+name, `{"name":`+fmt.Sprintf("%q", name)+settings+"}")
}

// publish sends a message and returns its acknowledgement. Headers are "Name: value", a line each.
func (c *client) publish(subject, body string, headers ...string) document {
	c.Helper()
	return document{c.TB, string(c.exchange(subject, body, headers...).Data)}
}

// stored is publish for what has to be stored, and returns the sequence.
func (c *client) stored(subject, body string, headers ...string) string {
	c.Helper()
	d := c.publish(subject, body, headers...)
	if d.get("error") != "" {
		c.Fatalf("publishing on %s: %s", subject, d.text)
	}
	return d.get("seq")
}

// exchange sends a request with headers and returns the answer.
func (c *client) exchange(subject, body string, headers ...string) *nats.Msg {
	c.Helper()
	m := &nats.Msg{Subject: subject, Data: []byte(body)}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if m.Header == nil {
			m.Header = make(nats.Header)
		}
		m.Header[name] = append(m.Header[name], value)
	}
	answer, err := c.RequestMsg(m, natsgo.Patience)
	if err != nil {
		c.Fatalf("%s %v: %v", subject, headers, err)
	}
	return answer
}

// unanswered expects that somebody takes the request and says nothing.
func (c *client) unanswered(subject, body string) {
	c.Helper()
	if m, err := c.Request(subject, []byte(body), 150*time.Millisecond); !errors.Is(err, nats.ErrTimeout) {
		c.Errorf("%s: %v, answer %v", subject, err, m)
	}
}

// nobody expects that there is nobody to ask.
func (c *client) nobody(subject, body string) {
	c.Helper()
	if m, err := c.Request(subject, []byte(body), natsgo.Patience); !errors.Is(err, nats.ErrNoResponders) {
		c.Errorf("%s: %v, answer %v", subject, err, m)
	}
}

// document is JSON that came.
type document struct {
	testing.TB
	text string
}

// get returns a member, or one deeper down, as compact JSON; texts without their quotes. It is empty if there is none.
func (d document) get(path string) string {
	d.Helper()
	var value any
	decoder := json.NewDecoder(strings.NewReader(d.text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		d.Fatalf("%q: %v", d.text, err)
	}
	for name := range strings.SplitSeq(path, "/") {
		object, ok := value.(map[string]any)
		if !ok {
			return ""
		}
		if value, ok = object[name]; !ok {
			return ""
		}
	}
	if text, ok := value.(string); ok {
		return text
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		d.Fatal(err)
	}
	return strings.TrimSpace(text.String())
}

// has compares members: path, value, path, value. What must not be there is "".
func (d document) has(pairs ...string) {
	d.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := d.get(pairs[i]); got != pairs[i+1] {
			d.Errorf("%s is %q, want %q in %.1000s", pairs[i], got, pairs[i+1], d.text)
		}
	}
}

// isError compares the error of an answer; an empty text is not compared.
func (d document) isError(code int, text string) {
	d.Helper()
	if d.get("error/err_code") != fmt.Sprint(code) || text != "" && d.get("error/description") != text {
		d.Errorf("got %.500s, want error %d %q", d.text, code, text)
	}
}
