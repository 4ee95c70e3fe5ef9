//go:build integration

package monitoring

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// The types of events.
const (
	advisories     = "io.nats.server.advisory.v1."
	typeConnect    = advisories + "client_connect"
	typeDisconnect = advisories + "client_disconnect"
	typeConns      = advisories + "account_connections"
)

// refusedLogin is a connection with a wrong password.
func refusedLogin(t *testing.T, s *server.Server, user string) {
	t.Helper()
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(`"user":"` + user + `","pass":"wrong","name":"burglar"`))
	c.ExpectFatal("Authorization Violation")
}

func TestSystemEvents(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #69 connect events are published in order", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		next := follow(t, admin, "$SYS.>")
		as(t, s, "ann")
		for _, subject := range []string{"$SYS.SERVER.ACCOUNT.A.CONNS", "$SYS.ACCOUNT.A.SERVER.CONNS"} {
			e := skipStatsz(next)
			if e.subject != subject || e.Object["acc"] != "A" || e.Object["name"] != "A" || web.Number(t, e.Object, "total_conns") != 1 {
				t.Errorf("got %v, want one on %s", e, subject)
			}
		}
		e := skipStatsz(next)
		client := member(t, e.Object, "client")
		if e.subject != "$SYS.ACCOUNT.A.CONNECT" || client["user"] != "ann" || client["acc"] != "A" || client["name"] != "ann" ||
			client["lang"] != "go" || client["host"] != "127.0.0.1" || client["rtt"] != nil || client["stop"] != nil {
			t.Errorf("then %v", e)
		}
	})
	t.Run("spec 04 #70 disconnect events carry counters and reason", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		ann := as(t, s, "ann")
		conns, end := follow(t, admin, "$SYS.*.*.A.CONNS", "$SYS.ACCOUNT.A.SERVER.CONNS"), follow(t, admin, "$SYS.ACCOUNT.*.DISCONNECT")
		natsgo.Publish(t, ann, "foo", "bar")
		natsgo.Flush(t, ann)
		ann.Close()
		e := end()
		client := member(t, e.Object, "client")
		began, ended := moment(t, client, "start"), moment(t, client, "stop")
		if ended.Before(began) || time.Since(ended) > server.Patience || web.Number(t, client, "rtt") <= 0 || e.Object["reason"] != "Client Closed" {
			t.Errorf("the end: %v", e)
		}
		counted(t, e.Object, "sent", 1, 3)
		counted(t, e.Object, "received", 0, 0)
		for range 2 {
			if e := conns(); web.Number(t, e.Object, "conns") != 0 || web.Number(t, e.Object, "total_conns") != 0 {
				t.Errorf("connections: %v", e)
			}
		}
	})
	t.Run("spec 04 #71 direction of sent counters", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		ann, bob := as(t, s, "ann"), as(t, s, "bob")
		sub := natsgo.Subscribe(t, bob, "foo")
		conns, end := follow(t, admin, "$SYS.ACCOUNT.A.SERVER.CONNS"), follow(t, admin, "$SYS.ACCOUNT.A.DISCONNECT")
		natsgo.Publish(t, ann, "foo", "four")
		natsgo.Publish(t, ann, "nobody", "x")
		natsgo.Expect(t, sub, "foo", "four")
		natsgo.Flush(t, ann)
		ann.Close()
		e := end()
		counted(t, e.Object, "sent", 2, 5)
		counted(t, e.Object, "received", 0, 0)
		e = conns()
		counted(t, e.Object, "sent", 1, 4)
		counted(t, e.Object, "received", 2, 5)
	})
	t.Run("spec 04 #72 global account publishes no CONNS", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, "accounts { $SYS { users: [ {user: sys, password: p} ] } }")
		next := follow(t, admin, "$SYS.ACCOUNT.>", "$SYS.SERVER.ACCOUNT.>")
		natsgo.Connect(t, s.URL("")).Close()
		for _, want := range []string{"$SYS.ACCOUNT.$G.CONNECT", "$SYS.ACCOUNT.$G.DISCONNECT"} {
			if e := next(); e.subject != want {
				t.Errorf("%s, want %s", e.subject, want)
			}
		}
	})
	t.Run("spec 04 #74 bad password publishes an auth error event", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		next := follow(t, admin, "$SYS.ACCOUNT.>", "$SYS.SERVER.*.CLIENT.AUTH.ERR")
		refusedLogin(t, s, "ann")
		for _, want := range []string{"$SYS.SERVER." + admin.ConnectedServerId() + ".CLIENT.AUTH.ERR", "$SYS.ACCOUNT.$G.DISCONNECT"} {
			e := next()
			client := member(t, e.Object, "client")
			if e.subject != want || e.Object["reason"] != "Authentication Failure" || client["acc"] != "$G" || client["user"] != "ann" {
				t.Errorf("got %v, want %s", e, want)
			}
		}
	})
	t.Run("spec 04 #81 advisories start with type and id and time", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		next := follow(t, admin, "$SYS.ACCOUNT.>", "$SYS.SERVER.ACCOUNT.>", "$SYS.SERVER.*.CLIENT.AUTH.ERR")
		as(t, s, "ann")
		refusedLogin(t, s, "ann")
		for _, kind := range []string{typeConns, typeConns, typeConnect, typeDisconnect, typeDisconnect} {
			e := next()
			if e.Object["type"] != kind || len(text(e.Object, "id")) != 22 || time.Since(moment(t, e.Object, "timestamp")) > server.Patience {
				t.Errorf("%v, want type %s", e, kind)
			}
		}
	})
	t.Run("spec 04 #82 server sequence and flags", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		next := follow(t, admin, "$SYS.ACCOUNT.>", "$SYS.SERVER.>")
		as(t, s, "ann")
		refusedLogin(t, s, "ann")
		var before int64
		for i := range 5 {
			sender := member(t, next().Object, "server")
			seq := web.Number(t, sender, "seq")
			if i > 0 && seq != before+1 || web.Number(t, sender, "flags") != 0 || sender["jetstream"] != false || sender["ver"] == nil ||
				sender["name"] != "n1" || time.Since(moment(t, sender, "time")) > server.Patience {
				t.Errorf("message %d of %v, before it %d", i, sender, before)
			}
			before = seq
		}
	})
}

// skipStatsz is the next message that is not the server's figures.
func skipStatsz(next func() event) event {
	for {
		if e := next(); !strings.HasSuffix(e.subject, ".STATSZ") {
			return e
		}
	}
}

func TestSystemStatistics(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #79 PING without reply broadcasts STATSZ", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		next := follow(t, admin, "$SYS.SERVER.*.STATSZ")
		// Those that come by themselves are soon as far apart as 4 s.
		for i, subject := range []string{"$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.PING.STATSZ", "$SYS.REQ.SERVER." + admin.ConnectedServerId() + ".STATSZ"} {
			for range 5 {
				natsgo.Publish(t, admin, subject, "")
			}
			for range 5 {
				if e := next(); member(t, e.Object, "statsz")["start"] == nil {
					t.Errorf("%d: %v", i, e)
				}
			}
		}
	})
}

// Requests about STATSZ with a reply subject are answered, and not published.
func TestSystemStatisticsAnswered(t *testing.T) {
	t.Parallel()
	_, admin := administer(t, administered)
	for _, subject := range []string{"$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.PING.STATSZ"} {
		m, err := admin.RequestMsg(&nats.Msg{Subject: subject, Header: nats.Header{"Accept-Encoding": {"snappy"}}}, natsgo.Patience)
		if err != nil || m.Header.Get("Content-Encoding") != "" {
			t.Errorf("%s: %v, %v", subject, m, err)
		}
	}
}
