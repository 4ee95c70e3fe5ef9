//go:build integration

package monitoring

import (
	"os/exec"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// The commands of the command-line tool of NATS are made of the requests that these tests make. Where the tool itself is installed, it
// is run too.

// tool runs a command, if the tool is there.
func tool(t *testing.T, s *server.Server, user string, args ...string) {
	t.Helper()
	if !installed.Has(t, "nats") {
		return
	}
	command := exec.Command("nats", append([]string{"--server", s.URL(user + ":p"), "--timeout", "5s"}, args...)...)
	if out, err := command.CombinedOutput(); err != nil {
		t.Errorf("nats %q: %v\n%s", args, err, out)
	}
}

func TestSystemTools(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #105 nats server commands work", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		first := member(t, ask(t, admin, "$SYS.REQ.SERVER.PING", "{}"), "statsz")
		for name, body := range map[string]string{
			"VARZ": `{"server_name":"n1","exact_match":true}`, "CONNZ": `{"auth":true,"subscriptions":true,"limit":1024,"exact_match":true}`,
			"GATEWAYZ": `{"accounts":true}`, "HEALTHZ": `{"details":true}`, "JSZ": `{"raft":true}`, "LEAFZ": "{}", "ROUTEZ": "{}",
			"ACCOUNTZ": "{}", "IPQUEUESZ": "{}", "RAFTZ": "{}", "SUBSZ": `{"limit":2048}`,
		} {
			if n := web.Number(t, first, "active_servers"); n != 1 {
				t.Fatalf("%d answers are to be awaited", n)
			}
			data(t, admin, toAll+name, body)
			data(t, admin, own(admin, name), body)
		}
		for _, args := range [][]string{
			{"server", "list"}, {"server", "ping", "1"}, {"server", "info", "n1"}, {"server", "report", "connections"}, {"server", "report", "accounts"},
			{"server", "report", "health"}, {"server", "request", "variables"}, {"server", "request", "connections"}, {"server", "request", "subscriptions"},
			{"server", "check", "connection"}, {"server", "check", "server", "--name", "n1"},
		} {
			tool(t, s, "sys", args...)
		}
	})
	t.Run("spec 04 #106 nats account commands work for ordinary users", func(t *testing.T) {
		t.Parallel()
		s, _ := administer(t, administered)
		ann := as(t, s, "ann")
		nobody(t, ann, "$JS.API.INFO")
		if z := data(t, ann, "$SYS.REQ.USER.INFO", ""); z["account"] != "A" {
			t.Errorf("user %v", z)
		}
		if z := data(t, ann, toAll+"CONNZ", `{"auth":true,"subscriptions":true,"limit":1024}`); only(t, z)["authorized_user"] != "ann" {
			t.Errorf("connections %v", z)
		}
		data(t, ann, "$SYS.REQ.ACCOUNT.PING.STATZ", "")
		for _, args := range [][]string{{"account", "report", "connections"}, {"account", "report", "statistics"}} {
			tool(t, s, "ann", args...)
		}
	})
	t.Run("spec 04 #107 nats watch and events and top get live data", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		servers, accounts := follow(t, admin, "$SYS.SERVER.*.STATSZ"), follow(t, admin, "$SYS.ACCOUNT.*.SERVER.CONNS")
		events := follow(t, admin, "$JS.EVENT.ADVISORY.>", "$JS.EVENT.METRIC.>", "$SYS.ACCOUNT.*.CONNECT", "$SYS.ACCOUNT.*.DISCONNECT", "$SYS.SERVER.*.CLIENT.AUTH.ERR")
		as(t, s, "ann").Close()
		for i, kind := range []string{typeConnect, typeDisconnect} {
			if e := events(); e.Object["type"] != kind {
				t.Errorf("event %d: %v", i, e)
			}
			accounts()
		}
		has(t, member(t, servers().Object, "statsz"), "start mem cpu cores connections subscriptions slow_consumers active_servers sent received")
		data(t, admin, toAll+"CONNZ", `{"server_name":"n1","exact_match":true,"sort":"subs","limit":1024}`)
	})
}

// A client that was kicked is among those that are over.
func TestSystemKickedIsSeen(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #38 kicked client is listed as closed", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		c := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p"`)
		next := follow(t, admin, "$SYS.ACCOUNT.A.DISCONNECT")
		done(t, ask(t, admin, own(admin, "KICK"), cid(c)))
		next()
		if c := only(t, data(t, admin, toAll+"CONNZ", `{"acc":"A","state":1,"sort":"reason"}`)); c["reason"] != "Kicked" {
			t.Errorf("connection %v", c)
		}
	})
}

// Requests to a service that is measured yield a metric each, however they end.
func TestSystemLatency(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #104 one latency metric per request", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: `accounts {
			A { users: [ {user: ann, password: p} ], exports: [ {service: svc, latency: {sampling: 100, subject: lat}} ] }
			B { users: [ {user: cat, password: p} ], imports: [ {service: {account: A, subject: svc}} ] } }`})
		ann, cat := as(t, s, "ann"), as(t, s, "cat")
		next := follow(t, ann, "lat")
		expect := func(status int64, members string) {
			t.Helper()
			m := next()
			if web.Number(t, m.Object, "status") != status || m.Object["type"] != "io.nats.server.metric.v1.service_latency" {
				t.Errorf("metric %v, want status %d", m, status)
			}
			has(t, m.Object, members)
		}
		nobody(t, cat, "svc")
		expect(503, "requestor description start total")
		if _, err := ann.Subscribe("svc", func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil {
			t.Fatal(err)
		}
		natsgo.Flush(t, ann)
		if _, err := cat.Request("svc", nil, natsgo.Patience); err != nil {
			t.Fatal(err)
		}
		expect(200, "requestor responder start service system total")
		natsgo.Publish(t, cat, "svc", "without a reply subject")
		expect(400, "requestor description")
	})
}
