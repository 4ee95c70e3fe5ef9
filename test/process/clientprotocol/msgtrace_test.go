//go:build integration

package clientprotocol

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// tracedAccounts: what crosses from A to B and back, with traces that may follow and with traces that may not.
const tracedAccounts = `
server_name: traced
server_tags: [ "one", "two" ]
accounts {
	A {
		users: [
			{ user: a, password: p }
			{ user: limited, password: p, permissions: { publish: { deny: [ "denied.>", "free.mapped" ] }, subscribe: { deny: "news.secret" } } }
		]
		msg_trace: external
		mappings { "m.*": "mm.$1", "free.in": "free.mapped", lost: [ { dest: elsewhere, weight: 0 }, { dest: lost, weight: 0 } ], ask: open.ask }
		imports: [
			{ service: { account: B, subject: open.svc }, to: open.ask }
			{ service: { account: B, subject: closed.svc }, to: closed.ask }
			{ service: { account: B, subject: chain.svc }, to: chain.ask }
			{ service: { account: B, subject: other.svc }, to: other.ask }
			{ stream: { account: B, subject: "open.*" }, to: "in.$1", allow_trace: true }
			{ stream: { account: B, subject: "closed.*" }, to: "shut.$1" }
		]
	}
	B {
		users: [ { user: b, password: p } ]
		mappings { open.svc: open.served }
		imports: [ { service: { account: C, subject: last.svc }, to: chain.svc } ]
		exports: [
			{ service: open.svc, allow_trace: true }
			{ service: closed.svc }
			{ service: chain.svc, allow_trace: true }
			{ service: other.svc, allow_trace: true }
			{ stream: "open.*" }
			{ stream: "closed.*" }
		]
	}
	C {
		users: [ { user: c, password: p } ]
		exports: [ { service: last.svc, allow_trace: true } ]
		msg_trace { dest: few, sampling: "1%" }
	}
}`

// traceEvent is what a server tells of a message.
type traceEvent struct {
	Server  map[string]any `json:"server"`
	Request struct {
		Header map[string][]string `json:"header"`
		Size   int                 `json:"msgsize"`
	} `json:"request"`
	Events []map[string]any `json:"events"`
}

// steps are the events in short: the type, and what is particular to the case.
func (e *traceEvent) steps(t *testing.T) []string {
	t.Helper()
	var steps []string
	for _, step := range e.Events {
		if _, err := time.Parse(time.RFC3339Nano, step["ts"].(string)); err != nil {
			t.Error(err)
		}
		line := step["type"].(string)
		if line == "in" || line == "eg" {
			if step["kind"] != 0.0 || step["cid"].(float64) < 1 {
				t.Errorf("kind and number of a client: %v", step)
			}
		}
		for _, member := range []string{"name", "acc", "subj", "sub", "queue", "from", "to", "error"} {
			if value, ok := step[member]; ok {
				line += fmt.Sprintf(" %s=%v", member, value)
			}
		}
		steps = append(steps, line)
	}
	return steps
}

// traceConn is a connection named as its user that gets events on a subject of its own.
type traceConn struct {
	*wire.Conn
	t    *testing.T
	dest string
}

// tracer logs in; the events on dest have the sid T.
func tracer(t *testing.T, s *server.Server, user, dest string, members ...string) *traceConn {
	t.Helper()
	members = append(members, fmt.Sprintf(`"user":%q,"pass":"p","name":%q`, user, user), withNoResponders)
	c := &traceConn{wire.Ready(t, s.Addr(), members...), t, dest}
	c.Send("SUB ", dest, " T\r\n")
	c.Sync()
	return c
}

// block is a header block.
func block(lines ...string) string {
	return "NATS/1.0\r\n" + strings.Join(lines, "\r\n") + "\r\n\r\n"
}

// traced is the header block of a message that asks to be traced, with further headers.
func (c *traceConn) traced(lines ...string) string {
	return block(append([]string{"Nats-Trace-Dest: " + c.dest}, lines...)...)
}

const only = "Nats-Trace-Only: true"

// next returns the next event that comes to a connection, and its header block.
func (c *traceConn) next() (*traceEvent, string) {
	c.t.Helper()
	op := c.Next()
	line, rest, _ := strings.Cut(op, "\r\n")
	if !strings.HasPrefix(line, "MSG "+c.dest+" T ") && !strings.HasPrefix(line, "HMSG "+c.dest+" T ") {
		c.t.Fatalf("expected an event, got %q", op)
	}
	header, body := "", strings.TrimSuffix(rest, "\r\n")
	if line[0] == 'H' {
		i := strings.Index(rest, "\r\n\r\n") + 4
		header, body = rest[:i], body[i:]
	}
	var e traceEvent
	if err := json.NewDecoder(decoded(c.t, header, body)).Decode(&e); err != nil {
		c.t.Fatalf("%v: %q", err, op)
	}
	return &e, header
}

// decoded reads a body as its header says it is written.
func decoded(t *testing.T, header, body string) io.Reader {
	t.Helper()
	switch {
	case strings.Contains(header, "gzip"):
		r, err := gzip.NewReader(strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		return r
	case strings.Contains(header, "snappy"):
		return s2.NewReader(strings.NewReader(body))
	}
	return strings.NewReader(body)
}

// expect compares the steps of the next event.
func (c *traceConn) expect(steps ...string) *traceEvent {
	c.t.Helper()
	e, _ := c.next()
	if got := e.steps(c.t); !slices.Equal(got, steps) {
		c.t.Fatalf("traced:\n%s\nexpected:\n%s", strings.Join(got, "\n"), strings.Join(steps, "\n"))
	}
	return e
}

func TestMessageTracing(t *testing.T) {
	t.Parallel()
	s := start(t, tracedAccounts)
	check(t, s, []line{
		{"spec 01 #120 trace event lists ingress and egress", testTraced},
		{"spec 01 #121 trace-only message is not delivered", testTracedOnly},
		{"spec 01 #122 trace-only without destination is ignored", func(t *testing.T, s *server.Server) {
			c, r := tracer(t, s, "a", "t122"), tracer(t, s, "a", "s122")
			c.Send(wire.HPub("s122", block(only), "x"))
			r.Expect(wire.HMsg("s122 T", block(only), "x"))
			c.Sync()
		}},
		{"spec 01 #123 invalid trace destination", func(t *testing.T, s *server.Server) {
			r := tracer(t, s, "a", "s123")
			c := tracer(t, s, "a", "t123.>")
			for _, dest := range []string{"t123..a", "t123.*", "t123.>", ".t123", "t123.a b"} {
				h := block("Nats-Trace-Dest: " + dest)
				c.Send(wire.HPub("s123", h, "x"), wire.HPub("s123", block("Nats-Trace-Dest: "+dest, only), "dropped"))
				r.Expect(wire.HMsg("s123 T", h, "x"))
				s.WaitFor(fmt.Sprintf("Destination %q is not valid, won't be able to trace events", dest))
			}
			c.Sync()
			r.Sync()
		}},
		{"spec 01 #124 forbidden trace destination drops the message", func(t *testing.T, s *server.Server) {
			r := tracer(t, s, "a", "s124")
			c := tracer(t, s, "limited", "t124")
			for _, dest := range []string{"denied.dest", "_GR_.x", "$NRG.x"} {
				for _, h := range []string{block("Nats-Trace-Dest: " + dest), block("Nats-Trace-Dest: "+dest, only)} {
					c.Send(wire.HPub("s124", h, "dropped"))
					c.ExpectErr(fmt.Sprintf("Permissions Violation for Publish to %q", dest))
				}
			}
			c.Sync()
			r.Sync()
		}},
		{"spec 01 #125 sampled traceparent traces to the account", testTraceParent},
		{"spec 01 #126 trace events are compressed on request", testTraceEncodings},
		{"spec 01 #127 oversize traced message yields an event", testTraceOversize},
		{"spec 01 #128 nats trace prints the path", testTraceTool},
		{"mappings", testTracedMappings},
		{"permissions", testTracedPermissions},
		{"refusals", testTracedRefusals},
		{"service imports", testTracedServices},
		{"services that nobody serves", testTracedUnserved},
		{"stream imports", testTracedStreams},
		{"pedantic and verbose", func(t *testing.T, s *server.Server) {
			c := tracer(t, s, "a", "tverbose")
			v := wire.Open(t, s.Addr())
			v.Send(`CONNECT {"user":"a","pass":"p","headers":true}`+"\r\n", wire.HPub("a..b", c.traced(), ""))
			v.Expect("+OK\r\n", wire.Err("Invalid Publish Subject"), "+OK\r\n")
			c.expect("in acc=A subj=a..b")
			v.Send(wire.HPub("lost", c.traced(), ""))
			v.Expect("+OK\r\n")
			c.expect("in acc=A subj=lost", "sm to=")
		}},
	})
}

func testTraced(t *testing.T, s *server.Server) {
	c, r := tracer(t, s, "a", "t120"), tracer(t, s, "a", "s120")
	r.Send("SUB s120 q Q\r\n")
	r.Sync()
	h := c.traced("X:  1 ", "x:2", "X: 3", "Empty:")
	c.Send(wire.HPub("s120", h, "body"))
	r.Expect(wire.HMsg("s120 T", h, "body"), wire.HMsg("s120 Q", h, "body"))
	e := c.expect("in name=a acc=A subj=s120", "eg name=a sub=s120", "eg name=a sub=s120 queue=q")
	want := map[string][]string{"Nats-Trace-Dest": {"t120"}, "X": {"1", "3"}, "x": {"2"}}
	if !reflect.DeepEqual(e.Request.Header, want) || e.Request.Size != len(h)+len("body") {
		t.Errorf("request %+v", e.Request)
	}
	if from, to := e.Events[0]["cid"], e.Events[1]["cid"]; from != c.Info()["client_id"] || to != r.Info()["client_id"] {
		t.Errorf("from %v to %v", from, to)
	}
	sv := e.Server
	if sv["name"] != "traced" || sv["host"] != "127.0.0.1" || sv["id"] != c.Info()["server_id"] || sv["ver"] != c.Info()["version"] ||
		!reflect.DeepEqual(sv["tags"], []any{"one", "two"}) || sv["jetstream"] != false || sv["flags"] != 0.0 {
		t.Errorf("server %v", sv)
	}
	c.Send(wire.HPub("s120", h, "more"))
	if next, _ := c.next(); next.Server["seq"].(float64) <= sv["seq"].(float64) {
		t.Errorf("sequence %v after %v", next.Server["seq"], sv["seq"])
	}
	// Nobody listens, and what is no header of a message.
	c.Send(wire.HPub("x.nobody s120", block("X: Nats-Trace-Dest: t120"), ""), wire.HPub("nobody", "NATS/1.0 503\r\nNats-Trace-Dest: t120\r\n\r\n", ""),
		wire.HPub("nobody", block("nats-trace-dest: t120"), ""), wire.HPub("nobody", c.traced("Nats-Trace-Origin-Account: A"), ""),
		wire.HPub("nobody", block("Nats-Trace-Dest: trace disabled", "traceparent: 00-a-b-01"), ""))
	c.Sync()
	c.Send("SUB in120 I\r\n", wire.HPub("nobody in120", c.traced(), ""))
	c.Expect(wire.NoResponders("nobody", "in120", "I"))
	c.expect("in name=a acc=A subj=nobody")
}

func testTracedOnly(t *testing.T, s *server.Server) {
	c, r := tracer(t, s, "a", "t121"), tracer(t, s, "a", "s121")
	r.Send("SUB s121 q Q\r\nUNSUB Q 1\r\n")
	r.Sync()
	c.Send("SUB in121 I\r\n")
	for _, value := range []string{"1", "true", "TRUE", "on", " On "} {
		c.Send(wire.HPub("s121 in121", c.traced("Nats-Trace-Only: "+value), "x"))
		c.expect("in name=a acc=A subj=s121", "eg name=a sub=s121", "eg name=a sub=s121 queue=q")
	}
	c.Send(wire.HPub("nobody in121", c.traced(only), "x"))
	c.Expect(wire.NoResponders("nobody", "in121", "I"))
	c.expect("in name=a acc=A subj=nobody")
	r.Sync()
	// Other values mean nothing, and the limit of the subscription is still to be reached.
	h := c.traced("Nats-Trace-Only: yes")
	c.Send(wire.HPub("s121", h, "x"))
	r.Expect(wire.HMsg("s121 T", h, "x"), wire.HMsg("s121 Q", h, "x"))
	c.expect("in name=a acc=A subj=s121", "eg name=a sub=s121", "eg name=a sub=s121 queue=q")
	c.Send(wire.HPub("s121", c.traced(only), "x"))
	c.expect("in name=a acc=A subj=s121", "eg name=a sub=s121")
}

func testTraceParent(t *testing.T, s *server.Server) {
	c, r := tracer(t, s, "a", "external"), tracer(t, s, "a", "s125")
	for _, name := range []string{"traceparent", "Traceparent", "tracePARENT"} {
		h := block(name+": 00-a-b-01", only)
		c.Send(wire.HPub("s125", h, ""))
		r.Expect(wire.HMsg("s125 T", h, ""))
		c.expect("in name=a acc=A subj=s125", "eg name=a sub=s125")
	}
	for _, value := range []string{"00-a-b-00", "00-a-b-1", "00-a-b-fe", "00-a-01", "00-a-b-01-c", "00-a-b-zz", ""} {
		h := block("traceparent: " + value)
		c.Send(wire.HPub("s125", h, ""))
		r.Expect(wire.HMsg("s125 T", h, ""))
	}
	c.Sync()
	own := tracer(t, s, "a", "t125")
	own.Send(wire.HPub("nobody", own.traced("traceparent: 00-a-b-01"), ""))
	own.expect("in name=a acc=A subj=nobody")
	c.Sync()

	// An account without a destination, and one that traces few.
	b := tracer(t, s, "b", "external")
	b.Send(wire.HPub("nobody", block("traceparent: 00-a-b-01"), ""))
	b.Sync()
	few, fr := tracer(t, s, "c", "few"), tracer(t, s, "c", "s125")
	h := block("traceparent: 00-a-b-01")
	disabled := block("traceparent: 00-a-b-01", "Nats-Trace-Dest: trace disabled")
	const sent = 30
	untraced := 0
	for range sent {
		few.Send(wire.HPub("s125", h, ""))
		switch op := fr.Next(); op {
		case wire.HMsg("s125 T", h, ""):
			few.expect("in name=c acc=C subj=s125", "eg name=c sub=s125")
		case wire.HMsg("s125 T", disabled, ""):
			untraced++
		default:
			t.Fatalf("got %q", op)
		}
	}
	few.Sync()
	if untraced < sent/2 {
		t.Errorf("%d of %d messages are not traced where one in a hundred is", untraced, sent)
	}
}

func testTraceEncodings(t *testing.T, s *server.Server) {
	c := tracer(t, s, "a", "t126")
	for accepts, encoding := range map[string]string{
		"gzip": "gzip", "snappy": "snappy", "s2": "snappy", "gzip, s2": "snappy", "GZIP": "gzip", "br": "identity",
	} {
		c.Send(wire.HPub("nobody", c.traced("Accept-Encoding: "+accepts), ""))
		e, header := c.next()
		if header != block("Content-Encoding: "+encoding) || !slices.Equal(e.steps(t), []string{"in name=a acc=A subj=nobody"}) {
			t.Errorf("%s: %q, %v", accepts, header, e)
		}
	}
	c.Send(wire.HPub("nobody", c.traced(), ""))
	if _, header := c.next(); header != "" {
		t.Errorf("header %q", header)
	}
}

func testTraceOversize(t *testing.T, s *server.Server) {
	c := tracer(t, s, "a", "t127")
	const size = 2_000_000
	for _, arrived := range []string{c.traced("X: y"), c.traced("X: y") + "body", strings.TrimSuffix(c.traced("X: y", "Z: cut"), "\r\n\r\n")} {
		big := tracer(t, s, "a", "other127")
		big.Send(fmt.Sprintf("HPUB s127 inbox %d %d\r\n%s", len(c.traced("X: y")), size, arrived))
		big.ExpectFatal("Maximum Payload Violation")
		e := c.expect("in name=a acc=A subj=s127 error=maximum payload exceeded")
		want := map[string][]string{"Nats-Trace-Dest": {"t127"}, "X": {"y"}}
		if e.Request.Size != size || !reflect.DeepEqual(e.Request.Header, want) {
			t.Errorf("request %+v", e.Request)
		}
	}
	// The header that asks has not come yet.
	big := tracer(t, s, "a", "other127")
	big.Send(fmt.Sprintf("HPUB s127 100 %d\r\n%s", size, strings.TrimSuffix(c.traced(), "\r\n\r\n")))
	big.ExpectFatal("Maximum Payload Violation")
	c.Sync()
}

// The tool that prints traces asks in this way; where it is installed, it is run too.
func testTraceTool(t *testing.T, s *server.Server) {
	c := tracer(t, s, "a", "_INBOX.t128", `"version":"1.0.0","lang":"go"`)
	c.Send(wire.HPub("s128", c.traced(only, "Accept-Encoding: snappy"), ""))
	c.expect("in name=a acc=A subj=s128")
	r := tracer(t, s, "a", "s128")
	c.Send(wire.HPub("s128", c.traced(only, "Accept-Encoding: snappy"), ""))
	c.expect("in name=a acc=A subj=s128", "eg name=a sub=s128")
	r.Sync()
	tool, err := exec.LookPath("nats")
	if err != nil {
		t.Log("NOT TESTED: nats is missing; only what it sends was sent")
		return
	}
	for subject, says := range map[string]string{"nobody": "No active interest", "s128": `--C Client "a"`} {
		var out bytes.Buffer
		command := exec.Command(tool, "--server", "nats://a:p@"+s.Addr(), "trace", subject)
		command.Stdout, command.Stderr = &out, &out
		if err := command.Run(); err != nil || !strings.Contains(out.String(), says) {
			t.Errorf("nats trace %s: %v\n%s", subject, err, out.String())
		}
	}
}

func testTracedMappings(t *testing.T, s *server.Server) {
	c, r := tracer(t, s, "a", "tmap"), tracer(t, s, "a", "mm.*")
	h := c.traced()
	c.Send(wire.HPub("m.x", h, "1"), wire.HPub("m.x", c.traced(only), "2"), wire.HPub("lost", h, "3"))
	r.Expect(wire.HMsg("mm.x T", h, "1"))
	c.expect("in name=a acc=A subj=m.x", "sm to=mm.x", "eg name=a sub=mm.*")
	c.expect("in name=a acc=A subj=m.x", "sm to=mm.x", "eg name=a sub=mm.*")
	c.expect("in name=a acc=A subj=lost", "sm to=")
	r.Sync()
}

func testTracedPermissions(t *testing.T, s *server.Server) {
	c := tracer(t, s, "limited", "tperm")
	for _, headers := range []string{c.traced(), c.traced(only)} {
		c.Send(wire.HPub("denied.x", headers, ""))
		c.ExpectErr(`Permissions Violation for Publish to "denied.x"`)
		c.expect(`in name=limited acc=A subj=denied.x error=Permissions Violation for Publish to "denied.x"`)
		c.Send(wire.HPub("free.in", headers, ""))
		c.ExpectErr(`Permissions Violation for Publish to "free.mapped"`)
		c.expect(`in name=limited acc=A subj=free.in error=Permissions Violation for Publish to "free.mapped"`, "sm to=free.mapped")
		c.Send(wire.HPub("x _R_.y", headers, ""))
		c.ExpectErr(`Permissions Violation for Publish with Reply of "_R_.y"`)
		c.expect(`in name=limited acc=A subj=x error=Permissions Violation for Publish with Reply of "_R_.y"`)
	}
}

func testTracedRefusals(t *testing.T, s *server.Server) {
	c := tracer(t, s, "a", "tref", noEcho)
	c.Send("SUB own O\r\nSUB own q Q\r\nSUB own.box B\r\n", wire.HPub("own own.box", c.traced(), ""))
	const echo = "error=Not delivered because of no echo"
	c.Expect(wire.NoResponders("own", "own.box", "B"))
	c.expect("in name=a acc=A subj=own", "eg name=a sub=own "+echo, "eg name=a sub=own queue=q "+echo)
	r := tracer(t, s, "limited", "news.>")
	h := c.traced()
	c.Send(wire.HPub("news.secret", h, ""), wire.HPub("news.free", h, ""))
	c.expect("in name=a acc=A subj=news.secret", "eg name=limited sub=news.> error=Not delivered because subscription denies this subject")
	c.expect("in name=a acc=A subj=news.free", "eg name=limited sub=news.>")
	r.Expect(wire.HMsg("news.free T", h, ""))
}

func testTracedServices(t *testing.T, s *server.Server) {
	c, b := tracer(t, s, "a", "tsvc"), tracer(t, s, "b", "open.served")
	shut, last := tracer(t, s, "b", "closed.svc"), tracer(t, s, "c", "last.svc")
	c.Send("SUB box X\r\n")
	opened := []string{"si acc=B from=open.ask to=open.served", "eg name=b acc=B sub=open.served"}
	for subject, steps := range map[string][]string{"open.ask": opened, "ask": append([]string{"sm to=open.ask"}, opened...)} {
		c.Send(wire.HPub(subject, c.traced(), "request"))
		if op := b.Next(); !strings.Contains(op, "\r\nNats-Trace-Dest: _R_.") || strings.Contains(op, "tsvc") {
			t.Errorf("the service got %q", op)
		}
		c.expect(append([]string{"in name=a acc=A subj=" + subject}, steps...)...)
	}
	c.Send(wire.HPub("chain.ask", c.traced(), "request"))
	last.Next()
	c.expect("in name=a acc=A subj=chain.ask", "si acc=B from=chain.ask to=chain.svc", "si acc=C from=chain.svc to=last.svc", "eg name=c acc=C sub=last.svc")

	c.Send(wire.HPub("closed.ask box", c.traced(), "request"))
	op := shut.Next()
	if !strings.Contains(op, "\r\nNats-Trace-Dest: trace disabled\r\n") {
		t.Errorf("the service got %q", op)
	}
	c.expect("in name=a acc=A subj=closed.ask", "si acc=B from=closed.ask to=closed.svc")

	// The answer, traced by the service for itself.
	reply := strings.Fields(op)[3]
	own := tracer(t, s, "b", "tanswer")
	own.Send(wire.HPub(reply, own.traced(), "answer"))
	c.Expect(wire.HMsg("box X", block("Nats-Trace-Dest: trace disabled"), "answer"))
	own.expect("in name=b acc=B subj="+reply, "si acc=A from="+reply+" to=box")

	// Nothing is delivered to anybody when the trace is all that is wanted; where it ends, the request ends.
	c.Send(wire.HPub("open.ask box", c.traced(only), ""))
	c.expect(append([]string{"in name=a acc=A subj=open.ask"}, opened...)...)
	c.Send(wire.HPub("closed.ask box", c.traced(only), ""))
	c.Expect(wire.NoResponders("closed.ask", "box", "X"))
	c.expect("in name=a acc=A subj=closed.ask", "si acc=B from=closed.ask to=closed.svc")
	for _, quiet := range []*traceConn{b, shut, last} {
		quiet.Sync()
	}
}

// A request that nobody serves is traced into the service's account.
func testTracedUnserved(t *testing.T, s *server.Server) {
	c := tracer(t, s, "a", "tunserved")
	c.Send("SUB ubox X\r\n")
	for _, headers := range []string{c.traced(), c.traced(only)} {
		c.Send(wire.HPub("other.ask ubox", headers, ""))
		c.Expect(wire.NoResponders("other.ask", "ubox", "X"))
		c.expect("in name=a acc=A subj=other.ask", "si acc=B from=other.ask to=other.svc")
	}
}

func testTracedStreams(t *testing.T, s *server.Server) {
	c := tracer(t, s, "b", "tstream")
	in, shut := tracer(t, s, "a", "in.*"), tracer(t, s, "a", "shut.*")
	in.Send("SUB in.st q Q\r\n")
	in.Sync()
	h := c.traced()
	c.Send(wire.HPub("open.st", h, "x"))
	in.Expect(wire.HMsg("in.st T", h, "x"), wire.HMsg("in.st Q", h, "x"))
	opened := []string{"in name=b acc=B subj=open.st", "se acc=A to=in.st", "eg name=a acc=A sub=open.*", "se acc=A to=in.st", "eg name=a acc=A sub=open.st queue=q"}
	c.expect(opened...)
	c.Send(wire.HPub("open.st", c.traced(only), "x"))
	c.expect(opened...)
	c.Send(wire.HPub("closed.st", h, "x"))
	shut.Expect(wire.HMsg("shut.st T", h, "x"))
	c.expect("in name=b acc=B subj=closed.st", "se acc=A to=shut.st")
	c.Send("SUB bbox X\r\n", wire.HPub("closed.st bbox", c.traced(only), "x"))
	c.expect("in name=b acc=B subj=closed.st", "se acc=A to=shut.st")
	in.Sync()
	shut.Sync()
}
