package broker_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// recorder is a transport that keeps what is written.
type recorder struct {
	mu  sync.Mutex
	out strings.Builder // guarded by mu
}

func (r *recorder) TryWrite(bufs [][]byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for _, b := range bufs {
		r.out.Write(b)
		n += len(b)
	}
	return n, nil
}
func (r *recorder) Write(bufs [][]byte) (int, error) { return r.TryWrite(bufs) }
func (r *recorder) Interrupt()                       {}

func (r *recorder) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.String()
}

func (r *recorder) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.out.Reset()
}

var partyNames = []string{"A", "B", "C"}

// drawParties draws accounts with exports and with imports that may be authorized.
func drawParties(t *rapid.T) []account.Definition {
	token := rapid.SampledFrom([]string{"a", "b", "c", "*"})
	pattern := rapid.Custom(func(t *rapid.T) string {
		p := token.Draw(t, "first")
		if rapid.Bool().Draw(t, "two") {
			p += "." + rapid.SampledFrom([]string{"a", "b", "*", ">"}).Draw(t, "second")
		}
		return p
	})
	kind := rapid.SampledFrom([]exchange.Kind{exchange.Streams, exchange.Services})
	definitions := make([]account.Definition, len(partyNames))
	for i, name := range partyNames {
		definitions[i] = account.Definition{Name: name, Limits: account.Unlimited()}
		for range rapid.IntRange(0, 2).Draw(t, "exports") {
			e := &exchange.Export{Kind: kind.Draw(t, "kind"), Subject: pattern.Draw(t, "export")}
			if rapid.Bool().Draw(t, "private") {
				e.Accounts = []string{rapid.SampledFrom(partyNames).Draw(t, "for")}
			}
			definitions[i].Exports = append(definitions[i].Exports, e)
		}
	}
	for i := range definitions {
		for range rapid.IntRange(0, 2).Draw(t, "imports") {
			j := rapid.IntRange(0, len(definitions)-1).Draw(t, "from")
			if len(definitions[j].Exports) == 0 || i == j {
				continue
			}
			e := rapid.SampledFrom(definitions[j].Exports).Draw(t, "what")
			in := &exchange.Import{Kind: e.Kind, Account: definitions[j].Name, Subject: e.Subject}
			if e.Kind == exchange.Streams && rapid.Bool().Draw(t, "prefixed") {
				in.Prefix = "p"
			}
			definitions[i].Imports = append(definitions[i].Imports, in)
		}
	}
	return definitions
}

// mayReach reports whether a message that one account publishes on name may reach
// another by what they export and import, over at most as many hops as there are
// accounts.
func mayReach(definitions []account.Definition, from, to, name string) bool {
	if from == to {
		return true
	}
	at := map[string]bool{from: true}
	for range definitions {
		for _, d := range definitions {
			for _, in := range d.Imports {
				// A request goes from importer to exporter.
				if in.Kind == exchange.Services && at[d.Name] && subject.Matches(in.Subject, name) {
					at[in.Account] = true
				}
			}
		}
	}
	if at[to] {
		return true
	}
	for _, d := range definitions {
		for _, in := range d.Imports {
			// A stream goes from exporter to importer, one hop, from where it was published.
			if in.Kind == exchange.Streams && d.Name == to && in.Account == from && subject.Matches(in.Subject, name) {
				return true
			}
		}
	}
	return false
}

// Whatever accounts export and import, nothing reaches an account that nobody let it
// reach.
func TestAccountsLeakNothing(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		definitions := drawParties(t)
		accounts := account.NewSet()
		change, err := accounts.Prepare(account.Definitions{Accounts: definitions})
		if err != nil {
			return // refused as a whole
		}
		change.Commit()
		j := new(judge)
		j.set(func(a *auth.Attempt) auth.Verdict {
			return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: a.User, Account: a.User}}
		})
		b, err := broker.New(broker.Options{DontListen: true, Accounts: accounts, Authenticator: j})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Shutdown()
		outputs := map[string]*recorder{}
		clients := map[string]*broker.Client{}
		for _, name := range partyNames {
			outputs[name] = new(recorder)
			c, err := b.Attach(broker.Conn{Transport: outputs[name]})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Finish(nil)
			clients[name] = c
			take(t, c, fmt.Sprintf("CONNECT {\"verbose\":false,\"user\":%q,\"headers\":true}\r\nSUB > 1\r\n", name))
		}
		for range 5 {
			from := rapid.SampledFrom(partyNames).Draw(t, "publisher")
			name := rapid.SampledFrom([]string{"a", "b", "a.a", "a.b", "b.a", "c.b.a", "p.a"}).Draw(t, "subject")
			for _, out := range outputs {
				out.forget()
			}
			take(t, clients[from], "PUB "+name+" 6\r\nsecret\r\n")
			for to, out := range outputs {
				if strings.Contains(out.String(), "secret") && !mayReach(definitions, from, to, name) {
					t.Fatalf("what %s published on %s reached %s: %q", from, name, to, out.String())
				}
			}
		}
	})
}

// take feeds lines as a transport does.
func take(t rapid.TB, c *broker.Client, lines string) {
	p := []byte(lines)
	for len(p) > 0 {
		n, status := c.Ingest(p)
		p = p[n:]
		if status == broker.Parked {
			status = c.Await()
		}
		if status == broker.Closed || n == 0 && len(p) > 0 && status != broker.More {
			t.Fatalf("%q is not taken: %v", p, c.Reason())
		}
	}
	c.EndBatch()
}
