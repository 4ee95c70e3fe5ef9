package kitcheck

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

const patience = time.Minute

// Accounts has the users ann and amy in the account A, and bob in B. Their password is "pw".
const Accounts = `
accounts {
  A { jetstream: enabled, users: [{user: ann, password: pw}, {user: amy, password: pw}] }
  B { jetstream: enabled, users: [{user: bob, password: pw}] }
}
`

// Config returns the configuration for [Run]. place says where the probe lives, such as `wasm: "probe.wasm"`.
func Config(t *testing.T, place string) string {
	return Accounts + fmt.Sprintf(`jetstream { store_dir: %q }
		transforms: [{ name: probe, %s, on: publish, subjects: "call.>", timeout: "1m"
			grants: { kv: [customers], counters: true, ask: "svc.>" } }]`, t.TempDir(), place)
}

// Client calls the probe as one user.
type Client struct {
	*nats.Conn
	t *testing.T
}

// Connect returns a client that echoes the probe's results to itself.
func Connect(t *testing.T, url, user string) *Client {
	t.Helper()
	nc := natsgo.Connect(t, url, nats.UserInfo(user, "pw"))
	if _, err := nc.Subscribe("call.>", func(m *nats.Msg) { _ = m.Respond(m.Data) }); err != nil {
		t.Fatal(err)
	}
	return &Client{nc, t}
}

// Call returns the probe's result, or the description of a rejection.
func (c *Client) Call(service, argument string) string {
	c.t.Helper()
	m, err := c.Request("call."+service, []byte(argument), patience)
	if err != nil {
		c.t.Fatalf("%s %q: %v", service, argument, err)
	}
	return cmp.Or(m.Header.Get("Description"), string(m.Data))
}

func matches(got, want string) bool {
	reason, isRejection := strings.CutPrefix(want, "rejected: ")
	return got == want || isRejection && strings.HasPrefix(got, "rejected by") && strings.Contains(got, reason)
}

// Expect checks one call. "rejected: TEXT" stands for a rejection that contains TEXT.
func (c *Client) Expect(service, argument, want string) {
	c.t.Helper()
	if got := c.Call(service, argument); !matches(got, want) {
		c.t.Errorf("%s %.80q = %.200q, want %.200q", service, argument, got, want)
	}
}

// Await repeats a call until its result is the one that [Client.Expect] would accept.
func (c *Client) Await(service, argument, want string) {
	c.t.Helper()
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(patience); ; <-poll.C {
		got := c.Call(service, argument)
		if matches(got, want) {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s %q is still %.200q, want %.200q", service, argument, got, want)
		}
	}
}

// Bucket creates a key-value bucket. It is named customers unless the configuration says otherwise.
func (c *Client) Bucket(config nats.KeyValueConfig) nats.KeyValue {
	c.t.Helper()
	js, err := c.JetStream(nats.MaxWait(patience))
	c.must(err)
	if config.Bucket == "" {
		config.Bucket = "customers"
	}
	kv, err := js.CreateKeyValue(&config)
	c.must(err)
	return kv
}

// Put sets a key.
func (c *Client) Put(kv nats.KeyValue, key, value string) {
	c.t.Helper()
	_, err := kv.PutString(key, value)
	c.must(err)
}

// Respond answers the requests on svc.echo with a prefix and their body, from another connection of the user.
func (c *Client) Respond(prefix string) {
	c.t.Helper()
	nc := natsgo.Connect(c.t, c.ConnectedUrl(), nats.UserInfo(c.Opts.User, "pw"))
	_, err := nc.Subscribe("svc.echo", func(m *nats.Msg) { _ = m.Respond(append([]byte(prefix), m.Data...)) })
	c.must(err)
	natsgo.Flush(c.t, nc)
}

func (c *Client) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// Run checks the publisher and every host service on a server that has [Config].
func Run(t *testing.T, url string) {
	ann, bob := Connect(t, url, "ann"), Connect(t, url, "bob")
	ann.Expect("publisher", "", "ann A 127.0.0.1")
	bob.Expect("publisher", "", "bob B 127.0.0.1")

	ann.Await("lookup", "c1", "missing")
	kv := ann.Bucket(nats.KeyValueConfig{Storage: nats.MemoryStorage})
	large := strings.Repeat("grüße ", 30_000)
	ann.Put(kv, "empty", "")
	ann.Put(kv, "large", large)
	ann.Put(kv, "c1", "gold")
	ann.Await("lookup", "c1", "gold")
	ann.Expect("lookup", "empty", "")
	ann.Expect("lookup", "large", large)
	ann.Expect("lookup", "c2", "missing")
	bob.Await("lookup", "c1", "missing")

	ann.Expect("increment", "n", "1")
	ann.Expect("increment", "n", "2")
	bob.Expect("increment", "n", "1")
	ann.Expect("increment", strings.Repeat("k", 2000), "rejected: limit exceeded")

	ann.Respond("A: ")
	ann.Expect("ask", "svc.echo", "A: question")
	bob.Expect("ask", "svc.echo", "rejected: no responders")
	ann.Expect("ask", "other", "rejected: not in grants.ask")
	ann.Expect("ask", "svc.a b", "rejected: not a valid subject")

	ann.Expect("fail", "as asked", "rejected: error")
	ann.Expect("increment", "n", "3")
}
