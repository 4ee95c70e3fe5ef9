//go:build integration

package auth

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

// parties is a configuration of accounts, each with a user of its name in lower case.
func parties(blocks ...string) string {
	var b strings.Builder
	b.WriteString("accounts {\n")
	for i := 0; i < len(blocks); i += 2 {
		fmt.Fprintf(&b, "  %s { users: [ { user: %s, password: p } ], %s }\n", blocks[i], strings.ToLower(blocks[i]), blocks[i+1])
	}
	b.WriteString("}\n")
	return b.String()
}

const (
	hears = `"headers":true`
	asks  = `"headers":true,"no_responders":true`
)

// in logs the user of an account in.
func in(t *testing.T, s *server.Server, account string, members ...string) *wire.Conn {
	t.Helper()
	return accepted(t, s, append(members, password(account, "p"))...)
}

// refusesToStart starts a server with the configuration and expects the error.
func refusesToStart(t *testing.T, config, want string) {
	t.Helper()
	s := server.Launch(t, server.Options{Config: config})
	if code := s.Wait(); code != 1 {
		t.Errorf("exit code %d for\n%s", code, config)
	}
	if !strings.Contains(s.Stderr(), want) {
		t.Errorf("no %q in\n%s", want, s.Stderr())
	}
}

func TestExchange(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #80 import without an export is rejected", func(t *testing.T) {
			for imported, want := range map[string]string{
				`stream: { account: X, subject: foo }`:                   `"X" account not defined for stream import`,
				`service: { account: X, subject: foo }`:                  `"X" account not defined for service import`,
				`stream: { account: A, subject: foo }`:                   `Error adding stream import "foo": stream import not authorized`,
				`service: { account: A, subject: foo }`:                  `Error adding service import "foo": service import not authorized`,
				`stream: { account: A, subject: ">" }`:                   `Error adding stream import ">": stream import not authorized`,
				`stream: { account: A, subject: s.a }, prefix: "p.*"`:    `Error adding stream import "s.a": stream import prefix can not contain wildcard tokens`,
				`stream: { account: A, subject: s.a }, prefix: p, to: q`: `Stream import can not have a 'prefix' and a 'to' property`,
			} {
				refusesToStart(t, parties("A", `exports: [ { stream: "s.*" } ]`, "B", `imports: [ { `+imported+` } ]`), want)
			}
		}},
		{"spec 03 #81 private exports limit importers", privateExports},
		{"spec 03 #83 stream imports rewrite subjects", rewrittenStreams},
		{"spec 03 #84 stream imports allow no reply to the exporter", func(t *testing.T) {
			s := start(t, parties("A", `exports: [ { stream: "s.>" } ]`, "B", `imports: [ { stream: { account: A, subject: "s.>" } } ]`))
			exporter, importer := in(t, s, "a"), in(t, s, "b")
			importer.Send("SUB s.x 1\r\n")
			importer.Sync()
			exporter.Send("SUB back 1\r\n", wire.PubReply("s.x", "back", "m"))
			importer.Expect(wire.MsgReply("s.x", "1", "back", "m"))
			importer.Send(wire.Pub("back", "answer"))
			importer.Sync()
			exporter.Sync()
		}},
		{"spec 03 #85 queue groups span accounts", queueGroupsAcrossAccounts},
		{"spec 03 #86 stream imports are not transitive", func(t *testing.T) {
			s := start(t, parties(
				"A", `exports: [ { stream: s } ]`,
				"B", `imports: [ { stream: { account: A, subject: s } } ], exports: [ { stream: s } ]`,
				"C", `imports: [ { stream: { account: B, subject: s } } ]`))
			a, b, c := in(t, s, "a"), in(t, s, "b"), in(t, s, "c")
			b.Send("SUB s 1\r\n")
			c.Send("SUB s 1\r\n")
			b.Sync()
			c.Sync()
			a.Send(wire.Pub("s", "of a"))
			b.Expect(wire.Msg("s", "1", "of a"))
			b.Send(wire.Pub("s", "of b"))
			b.Expect(wire.Msg("s", "1", "of b"))
			c.Expect(wire.Msg("s", "1", "of b"))
		}},
		{"spec 03 #87 overlapping subscriptions on an import", overlaps},
		{"spec 03 #88 service imports rewrite subjects", func(t *testing.T) {
			a, b := service(t, `{ service: "svc.*.*" }`, `{ service: { account: A, subject: "svc.*.*" }, to: "req.$2.$1" }`)
			b.Send("SUB inbox 1\r\n", wire.PubReply("req.1.2", "inbox", "q"))
			r := a.request(t, "svc.2.1")
			a.Send(wire.Pub(r.reply, "answer"))
			b.Expect(wire.Msg("inbox", "1", "answer"))
		}},
		{"an answer does not come back as a request", func(t *testing.T) {
			a, b := service(t, `{ service: ">" }`, `{ service: { account: A, subject: ">" } }`)
			a.Send("SUB inbox 7\r\n")
			a.Sync()
			b.Send("SUB inbox 1\r\n", wire.PubReply("svc", "inbox", "q"))
			a.Send("UNSUB 1\r\n", wire.Pub(a.request(t, "svc").reply, "answer"))
			b.Expect(wire.Msg("inbox", "1", "answer"))
			a.Sync()
		}},
		{"spec 03 #89 local subscribers also get imported requests", func(t *testing.T) {
			a, b := service(t, `{ service: svc }`, `{ service: { account: A, subject: svc } }`)
			b.Send("SUB svc 1\r\n", wire.PubReply("svc", "inbox", "q"))
			b.Expect(wire.MsgReply("svc", "1", "inbox", "q"))
			a.request(t, "svc")
		}},
		{"spec 03 #90 mappings apply on both sides of an import", func(t *testing.T) {
			s := start(t, parties("A", `exports: [ { service: "svc.>" } ], mappings { "svc.*": "svc.mapped.$1" }`,
				"B", `imports: [ { service: { account: A, subject: "svc.>" } } ], mappings { "in.*": "svc.$1" }`))
			a, b := &responder{in(t, s, "a", hears)}, in(t, s, "b", asks)
			a.Send("SUB svc.> 1\r\n")
			a.Sync()
			b.Send(wire.PubReply("svc.1", "inbox", "q"))
			a.request(t, "svc.mapped.1")
			b.Send(wire.PubReply("in.2", "inbox", "q"))
			a.request(t, "svc.mapped.2")
		}},
		{"spec 03 #91 two imports on one subject both deliver", func(t *testing.T) {
			s := start(t, parties("A", `exports: [ { service: a } ]`, "C", `exports: [ { service: c } ]`,
				"B", `imports: [ { service: { account: A, subject: a }, to: x }, { service: { account: C, subject: c }, to: x } ]`))
			a, c, b := &responder{in(t, s, "a", hears)}, &responder{in(t, s, "c", hears)}, in(t, s, "b")
			a.Send("SUB a 1\r\n")
			c.Send("SUB c 1\r\n")
			a.Sync()
			c.Sync()
			b.Send("SUB inbox 1\r\n", wire.PubReply("x", "inbox", "q"))
			a.Send(wire.Pub(a.request(t, "a").reply, "of a"))
			b.Expect(wire.Msg("inbox", "1", "of a"))
			c.Send(wire.Pub(c.request(t, "c").reply, "of c"))
			b.Expect(wire.Msg("inbox", "1", "of c"))
		}},
		{"spec 03 #92 imported request without responder gets 503", func(t *testing.T) {
			s := start(t, parties("A", `exports: [ { service: svc } ]`, "B", `imports: [ { service: { account: A, subject: svc }, to: local } ]`))
			b := in(t, s, "b", asks)
			b.Send("SUB inbox 1\r\n", wire.PubReply("local", "inbox", "q"))
			b.Expect(wire.NoResponders("local", "inbox", "1"))
		}},
		{"spec 03 #93 singleton and streamed responses", responseTypes},
		{"spec 03 #94 late response is dropped", func(t *testing.T) {
			clock := virtual.NewClock()
			s := startAt(t, clock, parties(
				"A", `exports: [ { service: svc, threshold: "50ms" } ]`,
				"B", `imports: [ { service: { account: A, subject: svc } } ]`))
			a, b := &responder{in(t, s, "a", hears)}, in(t, s, "b", asks)
			a.Send("SUB svc 1\r\n")
			a.Sync()
			b.Send("SUB inbox 1\r\n", wire.PubReply("svc", "inbox", "q"))
			reply := a.request(t, "svc").reply
			clock.Elapse(200 * time.Millisecond)
			a.Sync()
			a.Send(wire.Pub(reply, "late"))
			a.Sync()
			b.Sync()
		}},
		{"spec 03 #95 responders need permission to reply", respondersNeedPermission},
		{"spec 03 #96 request info header depends on share", requestInfo},
		{"spec 03 #97 chained imports report origin and intermediate", func(t *testing.T) {
			s := start(t, parties(
				"A", `exports: [ { service: s } ]`,
				"B", `imports: [ { service: { account: A, subject: s }, to: via } ], exports: [ { service: via } ]`,
				"C", `imports: [ { service: { account: B, subject: via }, to: ask } ]`))
			a, c := &responder{in(t, s, "a", hears)}, in(t, s, "c", asks)
			a.Send("SUB s 1\r\n")
			a.Sync()
			c.Send("SUB inbox 1\r\n", wire.PubReply("ask", "inbox", "q"))
			r := a.request(t, "s")
			if r.info["acc"] != "C" || r.info["svc"] != "B" {
				t.Errorf("the request comes from %v", r.info)
			}
			a.Send(wire.Pub(r.reply, "answer"))
			c.Expect(wire.Msg("inbox", "1", "answer"))
		}},
		{"spec 03 #98 import cycles are rejected", func(t *testing.T) {
			refusesToStart(t, parties("A", `exports: [ { service: x } ], imports: [ { service: { account: B, subject: x } } ]`,
				"B", `exports: [ { service: x } ], imports: [ { service: { account: A, subject: x } } ]`),
				`Error adding service import "x": import forms a cycle`)
			refusesToStart(t, parties("A", `exports: [ { stream: x } ], imports: [ { stream: { account: B, subject: x } } ]`,
				"B", `exports: [ { stream: x } ], imports: [ { stream: { account: A, subject: x } } ]`),
				`Error adding stream import "x": import forms a cycle`)
			s := start(t, parties("A", `exports: [ { service: a } ], imports: [ { service: { account: B, subject: b } } ]`,
				"B", `exports: [ { service: b } ], imports: [ { service: { account: A, subject: a } } ]`))
			a, b := &responder{in(t, s, "a", hears)}, &responder{in(t, s, "b", hears)}
			a.Send("SUB a 1\r\n")
			b.Send("SUB b 1\r\n")
			a.Sync()
			b.Sync()
			a.Send(wire.PubReply("b", "inbox", "q"))
			b.request(t, "b")
			b.Send(wire.PubReply("a", "inbox", "q"))
			a.request(t, "a")
		}},
		{"spec 03 #148 reload adds imports without dropping clients", importsAfterReload},
		{"spec 03 #112 import transforms must use all wildcards", func(t *testing.T) {
			for to, want := range map[string]string{
				"b.$1":               "invalid mapping destination: not using all of the token wildcard(s) in b.$1",
				"b.{{left(1,2)}}.$2": "invalid mapping destination: the only mapping function allowed for import transforms is {{Wildcard()}} in {{left(1,2)}}",
				"b..$1.$2":           "invalid subject",
			} {
				refusesToStart(t, parties("A", `exports: [ { stream: "a.*.*" } ]`, "B", fmt.Sprintf(`imports: [ { stream: { account: A, subject: "a.*.*" }, to: %q } ]`, to)),
					fmt.Sprintf(`failed to create mapping transform for stream import subject from "a.*.*" to %q: %s`, to, want))
			}
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

func importsAfterReload(t *testing.T) {
	const exports = `exports: [ { stream: "s.>" }, { service: svc } ]`
	s := start(t, parties("A", exports, "B", ""))
	a, b := &responder{in(t, s, "a", hears)}, in(t, s, "b", asks)
	b.Send("SUB > 1\r\n", "SUB inbox 2\r\n")
	b.Sync()
	a.Send("SUB svc 1\r\n", wire.Pub("s.x", "before"))
	a.Sync()
	b.Sync()
	change := func(config string) {
		s.Write("server.conf", config)
		reloads := strings.Count(s.Stderr(), "Reloaded server configuration")
		s.Signal(syscall.SIGHUP)
		for strings.Count(s.Stderr(), "Reloaded server configuration") == reloads {
			s.WaitFor("Reloaded server configuration")
			b.Sync()
		}
	}
	change(parties("A", exports, "B", `imports: [ { stream: { account: A, subject: "s.*" }, prefix: p }, { service: { account: A, subject: svc }, to: ask } ]`))
	a.Send(wire.Pub("s.x", "after"))
	b.Expect(wire.Msg("p.s.x", "1", "after"))
	b.Send("UNSUB 1\r\n", wire.PubReply("ask", "inbox", "q"))
	a.Send(wire.Pub(a.request(t, "svc").reply, "answer"))
	b.Expect(wire.Msg("inbox", "2", "answer"))
	b.Send("SUB > 1\r\n")
	b.Sync()
	change(parties("A", exports, "B", `imports: [ { stream: { account: A, subject: "s.>" }, prefix: q } ]`))
	a.Send(wire.Pub("s.x.y", "again"))
	b.Expect(wire.Msg("q.s.x.y", "1", "again"))
	change(parties("A", exports, "B", ""))
	a.Send(wire.Pub("s.x", "no more"))
	a.Sync()
	b.Sync()
}

func privateExports(t *testing.T) {
	const exports = `exports: [ { stream: mine, accounts: [ B ] }, { service: svc, accounts: [ B ] }, { stream: "pos.*", account_token_position: 2 } ]`
	for imported, want := range map[string]string{
		`stream: { account: A, subject: mine }`:  `Error adding stream import "mine": stream import not authorized`,
		`service: { account: A, subject: svc }`:  `Error adding service import "svc": service import not authorized`,
		`stream: { account: A, subject: pos.B }`: `Error adding stream import "pos.B": stream import not authorized`,
	} {
		refusesToStart(t, parties("A", exports, "B", "", "C", `imports: [ { `+imported+` } ]`), want)
	}
	s := start(t, parties("A", exports, "B", `imports: [ { stream: { account: A, subject: mine } }, { service: { account: A, subject: svc } }, { stream: { account: A, subject: pos.B } } ]`))
	a, b := in(t, s, "a"), in(t, s, "b")
	b.Send("SUB > 1\r\n")
	b.Sync()
	a.Send(wire.Pub("mine", "x"), wire.Pub("pos.B", "y"), wire.Pub("pos.C", "z"))
	b.Expect(wire.Msg("mine", "1", "x"), wire.Msg("pos.B", "1", "y"))
	b.Sync()
}

func rewrittenStreams(t *testing.T) {
	s := start(t, parties("A", `exports: [ { stream: "a.>" }, { stream: one } ]`, "B", `imports: [
		{ stream: { account: A, subject: "a.x.*.*" }, to: "swapped.$2.$1" }
		{ stream: { account: A, subject: "a.y.>" }, prefix: from.a }
		{ stream: { account: A, subject: one }, to: other } ]`))
	a, b := in(t, s, "a"), in(t, s, "b", hears)
	b.Send("SUB swapped.*.* 1\r\n", "SUB from.a.> 2\r\n", "SUB other 3\r\n")
	b.Sync()
	a.Send(wire.Pub("a.x.1.2", "x"), wire.Pub("a.y.1.2", "y"), wire.Pub("one", "z"), "HPUB one 16 17\r\nNATS/1.0\r\nA:b\r\n\r\n\r\n")
	_ = a
	b.Expect(wire.Msg("swapped.2.1", "1", "x"), wire.Msg("from.a.a.y.1.2", "2", "y"), wire.Msg("other", "3", "z"))
}

func queueGroupsAcrossAccounts(t *testing.T) {
	s := start(t, parties("A", `exports: [ { stream: s } ]`,
		"B", `imports: [ { stream: { account: A, subject: s } } ]`, "C", `imports: [ { stream: { account: A, subject: s }, to: t } ]`))
	const many = 300
	received := map[string]int{}
	members := map[string]*wire.Conn{"a": in(t, s, "a"), "b": in(t, s, "b"), "c": in(t, s, "c")}
	for name, c := range members {
		subject := "s"
		if name == "c" {
			subject = "t"
		}
		c.Send("SUB ", subject, " q 1\r\n")
		c.Sync()
	}
	publisher := in(t, s, "a")
	publisher.Send(strings.Repeat(wire.Pub("s", "x"), many))
	publisher.Sync()
	total := 0
	for name, c := range members {
		got := map[string]int{}
		count(t, c, got)
		for _, n := range got {
			received[name] += n
			total += n
		}
	}
	if total != many || received["a"] == 0 || received["b"] == 0 || received["c"] == 0 {
		t.Errorf("of %d messages the members of the group got %v", many, received)
	}
}

// overlaps subscribes wider, narrower and across an import.
func overlaps(t *testing.T) {
	s := start(t, parties("A", `exports: [ { stream: "ex.>" } ]`, "B", `imports: [ { stream: { account: A, subject: "ex.*" }, to: "imp.*" } ]`))
	a := in(t, s, "a")
	for subscription, want := range map[string][]string{
		"imp.*":   {"imp.foo", "imp.bar"},
		"imp.foo": {"imp.foo"},
		"*.foo":   {"imp.foo"},
		">":       {"imp.foo", "imp.bar"},
		"*.*":     {"imp.foo", "imp.bar"},
		"imp.>":   {"imp.foo", "imp.bar"},
		"imp":     nil,
		"ex.foo":  nil,
	} {
		b := in(t, s, "b")
		b.Send("SUB ", subscription, " 1\r\n")
		b.Sync()
		a.Send(wire.Pub("ex.foo", "x"), wire.Pub("ex.bar", "x"), wire.Pub("ex.foo.bar", "x"), wire.Pub("imp.foo", "x"))
		a.Sync()
		for _, subject := range want {
			b.Expect(wire.Msg(subject, "1", "x"))
		}
		b.Sync()
	}
}

// responder is a client that answers requests from other accounts.
type responder struct{ *wire.Conn }

// received is a request as the service gets it.
type received struct {
	reply string
	info  map[string]any
}

// service starts a server whose account B imports a service of A, which listens.
func service(t *testing.T, export, imported string) (*responder, *wire.Conn) {
	t.Helper()
	s := start(t, parties("A", "exports: [ "+export+" ]", "B", "imports: [ "+imported+" ]"))
	a, b := &responder{in(t, s, "a", hears)}, in(t, s, "b", asks)
	a.Send("SUB svc.> 1\r\nSUB svc 2\r\n")
	a.Sync()
	return a, b
}

// request awaits a request on subject.
func (r *responder) request(t *testing.T, subject string) received {
	t.Helper()
	op := r.Next()
	line, rest, _ := strings.Cut(op, "\r\n")
	fields := strings.Fields(line)
	if len(fields) != 6 || fields[0] != "HMSG" || fields[1] != subject {
		t.Fatalf("a request on %s is %q", subject, op)
	}
	got := received{reply: fields[3]}
	if !strings.HasPrefix(got.reply, "_R_.") || len(got.reply) != len("_R_.123456.123456") {
		t.Errorf("the reply subject is %q", got.reply)
	}
	for header := range strings.SplitSeq(rest, "\r\n") {
		if value, ok := strings.CutPrefix(header, "Nats-Request-Info: "); ok {
			if err := json.Unmarshal([]byte(value), &got.info); err != nil {
				t.Errorf("request info %q: %v", value, err)
			}
		}
	}
	if got.info == nil {
		t.Errorf("a request without info: %q", op)
	}
	return got
}

func responseTypes(t *testing.T) {
	for _, kind := range []string{"single", "stream", "chunked"} {
		a, b := service(t, `{ service: svc, response: `+kind+` }`, `{ service: { account: A, subject: svc } }`)
		b.Send("SUB inbox 1\r\n", wire.PubReply("svc", "inbox", "q"))
		reply := a.request(t, "svc").reply
		a.Send(wire.Pub(reply, "1"), wire.Pub(reply, "2"), wire.Pub(reply, ""), wire.Pub(reply, "3"))
		a.Sync()
		b.Expect(wire.Msg("inbox", "1", "1"))
		if kind != "single" {
			b.Expect(wire.Msg("inbox", "1", "2"), wire.Msg("inbox", "1", ""))
		}
		b.Sync()
	}
}

func respondersNeedPermission(t *testing.T) {
	s := start(t, `accounts {
		A { exports: [ { service: svc } ], users: [
			{ user: none, password: p, permissions: { subscribe: svc, publish: other } }
			{ user: responses, password: p, permissions: { subscribe: svc, publish: other, allow_responses: true } }
			{ user: subject, password: p, permissions: { subscribe: svc, publish: "_R_.>" } } ] }
		B { imports: [ { service: { account: A, subject: svc } } ], users: [ { user: b, password: p } ] } }`)
	for _, user := range []string{"none", "responses", "subject"} {
		a, b := &responder{in(t, s, user, hears)}, in(t, s, "b")
		a.Send("SUB svc 1\r\n")
		a.Sync()
		b.Send("SUB inbox 1\r\n", wire.PubReply("svc", "inbox", "q"))
		reply := a.request(t, "svc").reply
		a.Send(wire.Pub(reply, "answer"))
		if user == "none" {
			a.ExpectErr(`Permissions Violation for Publish to "` + reply + `"`)
		} else {
			a.Sync()
			b.Expect(wire.Msg("inbox", "1", "answer"))
		}
		a.Send("UNSUB 1\r\n")
		a.Sync()
	}
}

func requestInfo(t *testing.T) {
	for _, shared := range []bool{false, true} {
		s := start(t, parties("A", `exports: [ { service: svc } ]`, "B", fmt.Sprintf(`imports: [ { service: { account: A, subject: svc }, share: %v } ]`, shared)))
		a, b := &responder{in(t, s, "a", hears)}, in(t, s, "b", `"name":"asker","lang":"go","version":"1"`, hears)
		a.Send("SUB svc 1\r\n")
		a.Sync()
		b.Send(wire.PubReply("svc", "inbox", "q"))
		info := a.request(t, "svc").info
		if info["acc"] != "B" || info["rtt"] == nil {
			t.Errorf("share %v: the request comes from %v", shared, info)
		}
		if !shared && len(info) != 2 {
			t.Errorf("too much is told: %v", info)
		}
		if shared && (info["user"] != "b" || info["name"] != "asker" || info["kind"] != "Client" || info["client_type"] != "nats" ||
			info["lang"] != "go" || info["ver"] != "1" || info["host"] != "127.0.0.1" || info["start"] == nil || info["id"] == nil) {
			t.Errorf("too little is told: %v", info)
		}
		// What a client says of itself there is not believed.
		const forged = "NATS/1.0\r\nNats-Request-Info: {\"acc\":\"X\"}\r\nKeep: me\r\n\r\n"
		b.Send(wire.HPub("svc inbox", forged, "q"))
		if got := a.request(t, "svc").info["acc"]; got != "B" {
			t.Errorf("the request comes from %v", got)
		}
	}
}
