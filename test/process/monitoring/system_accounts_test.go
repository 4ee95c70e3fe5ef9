//go:build integration

package monitoring

import (
	"errors"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestSystemAccountServices(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #48 account detail shows mappings and imports", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, `accounts {
			$SYS { users: [ {user: sys, password: p} ] }
			A { users: [ {user: ann, password: p} ], mappings: { foo: [ {destination: one, weight: 40%}, {destination: two, weight: 60%} ] } } }`)
		z := data(t, admin, "$SYS.REQ.ACCOUNT.A.INFO", "")
		var imported []string
		for _, i := range web.List(t, z, "imports") {
			imported = append(imported, text(i, "local_subject")+" from "+text(i, "subject")+" of "+text(i, "account"))
			if i["type"] != "service" || i["share"] != (i["local_subject"] == "$SYS.REQ.USER.INFO") || i["invalid"] != false {
				t.Errorf("import %v", i)
			}
		}
		slices.Sort(imported)
		want := []string{
			"$SYS.REQ.ACCOUNT.PING.CONNZ from $SYS.REQ.ACCOUNT.A.CONNZ of $SYS", "$SYS.REQ.ACCOUNT.PING.STATZ from $SYS.REQ.ACCOUNT.A.STATZ of $SYS",
			"$SYS.REQ.SERVER.PING.CONNZ from $SYS.REQ.ACCOUNT.A.CONNZ of $SYS", "$SYS.REQ.USER.INFO from $SYS.REQ.USER.A.INFO of $SYS",
		}
		if !slices.Equal(imported, want) {
			t.Errorf("imports %v", imported)
		}
		for i, m := range web.List(t, member(t, z, "mappings"), "foo") {
			if weight := []int64{40, 100}[i]; web.Number(t, m, "weight") != weight {
				t.Errorf("mapping %v, want weight %d", m, weight)
			}
		}
	})
	t.Run("spec 04 #98 account STATZ skips unused accounts", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		as(t, s, "ann")
		if z := web.List(t, data(t, admin, "$SYS.REQ.ACCOUNT.A.STATZ", ""), "account_statz"); len(z) != 1 || z[0]["acc"] != "A" {
			t.Errorf("A: %v", z)
		}
		silent(t, admin, "$SYS.REQ.ACCOUNT.B.STATZ", "")
		if z := web.List(t, data(t, admin, "$SYS.REQ.ACCOUNT.B.STATZ", `{"include_unused":true}`), "account_statz"); len(z) != 1 || z[0]["acc"] != "B" {
			t.Errorf("B: %v", z)
		}
		if z := web.List(t, data(t, admin, "$SYS.REQ.ACCOUNT.PING.STATZ", ""), "account_statz"); len(z) != 2 {
			t.Errorf("all: %v", z)
		}
		silent(t, admin, "$SYS.REQ.ACCOUNT.PING.STATZ", `{"accounts":["B"]}`)
	})
	t.Run("spec 04 #100 CONNS for another account gets no response", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		as(t, s, "ann")
		for _, body := range []string{"", "{}", `{"acc":"A"}`} {
			z := ask(t, admin, "$SYS.REQ.ACCOUNT.A.CONNS", body)
			if z["type"] != typeConns || web.Number(t, z, "conns") != 1 || z["data"] != nil || member(t, z, "server")["name"] != "n1" {
				t.Errorf("%s: %v", body, z)
			}
		}
		silent(t, admin, "$SYS.REQ.ACCOUNT.A.CONNS", `{"acc":"B"}`)
		silent(t, admin, "$SYS.REQ.ACCOUNT.B.CONNS", "")
		silent(t, admin, "$SYS.REQ.ACCOUNT.NOBODY.CONNS", "")
	})
	t.Run("spec 04 #101 USER.INFO returns user and permissions", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: `accounts { A { users: [ {user: ann, password: p, permissions: {
			publish: {allow: ["a.>", "$SYS.REQ.USER.INFO"], deny: b}, subscribe: {allow: ["foo q", "_INBOX.>"]}, allow_responses: {max: 3, expires: "5s"}
		}} ] } }`})
		ann := as(t, s, "ann")
		z := data(t, ann, "$SYS.REQ.USER.INFO", "anything")
		p := member(t, z, "permissions")
		may, hears, answers := member(t, p, "publish"), member(t, p, "subscribe"), member(t, p, "responses")
		if z["user"] != "ann" || z["account"] != "A" || z["account_name"] != "A" || z["expires"] != nil ||
			!holds(may["allow"], "a.>", "$SYS.REQ.USER.INFO") || !holds(may["deny"], "b") || !holds(hears["allow"], "foo q", "_INBOX.>") || hears["deny"] != nil ||
			web.Number(t, answers, "max") != 3 || web.Number(t, answers, "ttl") != 5_000_000_000 {
			t.Errorf("user %v", z)
		}
		inbox := natsgo.Subscribe(t, ann, nats.NewInbox())
		if err := ann.PublishRequest("$SYS.REQ.USER.INFO", inbox.Subject, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := inbox.NextMsg(natsgo.Patience); err != nil {
			t.Fatal(err)
		}
		data(t, ann, "$SYS.REQ.USER.INFO", "")
		if n, _, err := inbox.Pending(); err != nil || n != 0 {
			t.Errorf("%d more answers, %v", n, err)
		}
	})
	t.Run("spec 04 #102 SUBSCRIBERS counts subscriptions", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, `accounts {
			$SYS { users: [ {user: sys, password: p} ], exports: [ {service: "$SYS.DEBUG.SUBSCRIBERS"} ] }
			A { users: [ {user: ann, password: p} ], imports: [ {service: {account: "$SYS", subject: "$SYS.DEBUG.SUBSCRIBERS"}} ] }
			B { users: [ {user: cat, password: p} ] } }`)
		ann, cat := as(t, s, "ann"), as(t, s, "cat")
		natsgo.Subscribe(t, ann, "foo.bar")
		natsgo.Subscribe(t, ann, "foo.*")
		natsgo.Subscribe(t, cat, "foo.bar")
		for _, queue := range []string{"q1", "q1", "q2"} {
			if _, err := ann.QueueSubscribeSync("foo.bar", queue); err != nil {
				t.Fatal(err)
			}
		}
		natsgo.Flush(t, ann)
		for question, want := range map[string]string{"foo.bar": "5", " foo.bar q1 ": "2", "foo.*": "5", "none": "0"} {
			if m, err := ann.Request("$SYS.DEBUG.SUBSCRIBERS", []byte(question), natsgo.Patience); err != nil || string(m.Data) != want {
				t.Errorf("%s: %v %v, want %s", question, m, err, want)
			}
		}
		if m, err := admin.Request("$SYS.DEBUG.SUBSCRIBERS", []byte("foo.bar"), natsgo.Patience); err != nil || string(m.Data) != "0" {
			t.Errorf("in the system account: %v %v", m, err)
		}
	})
}

// holds reports whether a list of texts is that, in any order.
func holds(list any, want ...string) bool {
	var got []string
	all, _ := list.([]any)
	for _, member := range all {
		s, _ := member.(string)
		got = append(got, s)
	}
	slices.Sort(got)
	slices.Sort(want)
	return slices.Equal(got, want)
}

func TestSystemUsers(t *testing.T) {
	t.Parallel()
	t.Run("spec 03 #15 token users are redacted", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: `authorization { token: s3cr3t-token }`})
		nc := natsgo.Connect(t, s.URL("s3cr3t-token"))
		if z := data(t, nc, "$SYS.REQ.USER.INFO", ""); z["user"] != "[REDACTED]" {
			t.Errorf("user %v", z)
		}
		next := follow(t, nc, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
		c := wire.Open(t, s.Addr())
		c.Send(wire.Login(`"auth_token":"an0ther-token"`))
		c.ExpectFatal("Authorization Violation")
		if e := next(); member(t, e.Object, "client")["user"] != "[REDACTED]" {
			t.Errorf("event %v", e)
		}
	})
	t.Run("spec 03 #50 failed login publishes a server event", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		next := follow(t, admin, "$SYS.SERVER.*.CLIENT.AUTH.ERR")
		refusedLogin(t, s, "ann")
		if e := next(); e.subject != "$SYS.SERVER."+admin.ConnectedServerId()+".CLIENT.AUTH.ERR" ||
			e.Object["reason"] != "Authentication Failure" || e.Object["type"] != typeDisconnect {
			t.Errorf("event %v", e)
		}
	})
	t.Run("spec 03 #51 unknown user event goes to the global account", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: administered + "\nno_auth_user: eve\nauthorization { users: [ {user: eve, password: p} ] }"})
		eve, ann := as(t, s, "eve"), as(t, s, "ann")
		next, inA := follow(t, eve, "$SYS.ACCOUNT.CLIENT.AUTH.ERR"), natsgo.Subscribe(t, ann, "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
		refusedLogin(t, s, "ann")
		if e := next(); member(t, e.Object, "client")["acc"] != "$G" || e.Object["reason"] != "Authentication Failure" {
			t.Errorf("event %v", e)
		}
		natsgo.Flush(t, ann)
		if n, _, err := inA.Pending(); err != nil || n != 0 {
			t.Errorf("%d events in the intended account, %v", n, err)
		}
	})
	t.Run("spec 03 #52 every connection publishes DISCONNECT", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: administered})
		admin := as(t, s, "sys")
		next := follow(t, admin, "$SYS.ACCOUNT.*.DISCONNECT")
		late := wire.Open(t, s.Addr())
		if e := next(); e.subject != "$SYS.ACCOUNT.$G.DISCONNECT" || e.Object["reason"] != "Authentication Timeout" {
			t.Errorf("too late: %v", e)
		}
		late.ExpectFatal("Authentication Timeout")
		refusedLogin(t, s, "nobody")
		if e := next(); e.Object["reason"] != "Authentication Failure" {
			t.Errorf("refused: %v", e)
		}
		c := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p"`)
		c.Send("NONSENSE\r\n")
		c.ExpectFatal("Unknown Protocol Operation")
		if e := next(); e.subject != "$SYS.ACCOUNT.A.DISCONNECT" || e.Object["reason"] != "Protocol Violation" {
			t.Errorf("unknown verb: %v", e)
		}
	})
	t.Run("spec 03 #53 CONNECT event describes the client", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		next := follow(t, admin, "$SYS.ACCOUNT.*.CONNECT")
		as(t, s, "ann")
		c := member(t, next().Object, "client")
		if c["user"] != "ann" || c["acc"] != "A" || c["kind"] != "Client" || c["client_type"] != "nats" || c["name_tag"] != "A" {
			t.Errorf("client %v", c)
		}
	})
	t.Run("spec 03 #74 USER.INFO describes the caller", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: `accounts { A { default_permissions: {publish: {deny: x}}, users: [ {user: ann, password: p} ] } }`})
		z := data(t, as(t, s, "ann"), "$SYS.REQ.USER.INFO", "")
		p := member(t, z, "permissions")
		if z["user"] != "ann" || z["account"] != "A" || z["account_name"] != "A" || !holds(member(t, p, "publish")["deny"], "x") || p["responses"] != nil {
			t.Errorf("user %v", z)
		}
	})
}

// What is asked through the automatic imports is subject to the user's permissions.
func TestSystemImportsArePermitted(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `accounts { A { users: [ {user: ann, password: p, permissions: {publish: {deny: "$SYS.>"}}} ] } }`})
	ann := as(t, s, "ann", nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	inbox := natsgo.Subscribe(t, ann, nats.NewInbox())
	if err := ann.PublishRequest("$SYS.REQ.USER.INFO", inbox.Subject, nil); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, ann)
	if n, _, _ := inbox.Pending(); n != 0 || !errors.Is(ann.LastError(), nats.ErrPermissionViolation) {
		t.Errorf("%d answers, error %v", n, ann.LastError())
	}
}
