//go:build integration

package scenarios

import (
	"encoding/json"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/wire"
)

// traffic is messages and bytes in a document.
type traffic struct{ Msgs, Bytes int64 }

// report is what the scenario looks at in messages of the system account.
type report struct {
	Server struct {
		ID, Host, Ver, Time string
		Seq                 uint64
	}
	Conns    int
	Total    int `json:"total_conns"`
	Client   struct{ User, Start, Stop string }
	Sent     traffic
	Received traffic
	Reason   string
	Statsz   map[string]any
	Data     map[string]any
	ID       string
}

func read(t *testing.T, m *nats.Msg) report {
	t.Helper()
	var d report
	if err := json.Unmarshal(m.Data, &d); err != nil {
		t.Fatalf("%s: %s: %v", m.Subject, m.Data, err)
	}
	return d
}

// awaitMessage is the next message on a subject, behind whatever else there is; never on one that begins with forbidden.
func awaitMessage(t *testing.T, messages <-chan *nats.Msg, subject, forbidden string) *nats.Msg {
	t.Helper()
	for begun := time.Now(); ; {
		if time.Since(begun) > natsgo.Patience {
			t.Fatalf("no message on %s within %s, only others", subject, natsgo.Patience)
		}
		m := natsgo.Await(t, "a message on "+subject, messages)
		if strings.HasPrefix(m.Subject, forbidden) {
			t.Errorf("%s: %s", m.Subject, m.Data)
		}
		if m.Subject == subject {
			return m
		}
	}
}

func everything(t *testing.T, nc *nats.Conn) (<-chan *nats.Msg, *nats.Subscription) {
	t.Helper()
	messages := make(chan *nats.Msg, 1000)
	sub, err := nc.ChanSubscribe(">", messages)
	if err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, nc)
	return messages, sub
}

func TestSystemEvents(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 12 system events and services", func(t *testing.T) {
		doc := howto.Follow(t, 12)
		dir := doc.Dir(t)
		dir.Start("sys.conf")
		received := dir.Background("trellis sub")
		dir.Run("trellis pub")
		received()
		dir.Run("trellis request")
		inBothForms(t, doc, func(t *testing.T, dir *howto.Dir) {
			s := dir.Start("sys.conf")
			admin, user := natsgo.Connect(t, s.URL("admin:changeit")), natsgo.Connect(t, s.URL("a:a"))
			id := admin.ConnectedServerId()
			e, _ := everything(t, admin)
			u, all := everything(t, user)
			publisher := natsgo.Connect(t, s.URL("a:a"))
			natsgo.Publish(t, publisher, "foo", "bar")
			natsgo.Flush(t, publisher)
			awaitMessage(t, u, "foo", "$SYS")
			for _, subject := range []string{"$SYS.SERVER.ACCOUNT.USERS.CONNS", "$SYS.ACCOUNT.USERS.SERVER.CONNS"} {
				if d := read(t, awaitMessage(t, e, subject, "foo")); d.Conns != 2 {
					t.Errorf("%s: %+v", subject, d)
				}
			}
			awaitMessage(t, e, "$SYS.ACCOUNT.USERS.CONNECT", "foo")
			gone := natsgo.Subscribe(t, admin, "$SYS.ACCOUNT.USERS.SERVER.CONNS")
			publisher.Close()
			d := read(t, awaitMessage(t, e, "$SYS.ACCOUNT.USERS.DISCONNECT", "foo"))
			if d.Client.User != "a" || d.Client.Start == "" || d.Client.Stop == "" || d.Sent != (traffic{1, 3}) || d.Received != (traffic{}) || d.Reason != "Client Closed" {
				t.Errorf("the end: %+v", d)
			}
			if m, err := gone.NextMsg(natsgo.Patience); err != nil || read(t, m).Conns != 1 {
				t.Errorf("connections after the end: %v, %v", m, err)
			}
			refused := wire.Open(t, s.Addr())
			refused.Send(wire.Login(`"user":"a","pass":"wrong"`))
			refused.ExpectFatal(notAuthorized)
			for _, subject := range []string{"$SYS.SERVER." + id + ".CLIENT.AUTH.ERR", "$SYS.ACCOUNT.$G.DISCONNECT"} {
				if d := read(t, awaitMessage(t, e, subject, "foo")); d.Reason != "Authentication Failure" {
					t.Errorf("%s: %+v", subject, d)
				}
			}
			awaitMessage(t, e, "$SYS.SERVER."+id+".STATSZ", "foo")
			askSystem(t, admin, id)
			// Whoever subscribes to everything in the account would be asked.
			if err := all.Unsubscribe(); err != nil {
				t.Fatal(err)
			}
			if _, err := user.Request("$SYS.REQ.SERVER.PING", nil, natsgo.Patience); !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("asked by a user: %v", err)
			}
			s.Signal(syscall.SIGTERM)
			if d := read(t, awaitMessage(t, e, "$SYS.SERVER."+id+".SHUTDOWN", "foo")); d.ID != id {
				t.Errorf("shutdown: %+v", d)
			}
		})
	})
}

// askSystem makes the scenario's requests, which are numbered by their answers.
func askSystem(t *testing.T, admin *nats.Conn, id string) {
	t.Helper()
	var before uint64
	ask := func(subject string) report {
		t.Helper()
		m, err := admin.Request(subject, nil, natsgo.Patience)
		if err != nil {
			t.Fatalf("%s: %v", subject, err)
		}
		d := read(t, m)
		if d.Server.ID != id || d.Server.Host == "" || d.Server.Ver == "" || d.Server.Time == "" || d.Server.Seq <= before {
			t.Errorf("%s: server %+v behind %d", subject, d.Server, before)
		}
		before = d.Server.Seq
		return d
	}
	for _, subject := range []string{"$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER." + id + ".STATSZ"} {
		figures := ask(subject).Statsz
		for name := range strings.FieldsSeq("start mem cores cpu connections total_connections active_accounts subscriptions sent received slow_consumers") {
			if figures[name] == nil {
				t.Errorf("%s: no %s in %v", subject, name, figures)
			}
		}
	}
	for name, list := range map[string]string{
		"VARZ": "http_req_stats", "CONNZ": "connections", "ROUTEZ": "routes", "GATEWAYZ": "inbound_gateways", "LEAFZ": "leafs", "SUBSZ": "num_cache",
	} {
		for _, subject := range []string{"$SYS.REQ.SERVER.PING." + name, "$SYS.REQ.SERVER." + id + "." + name} {
			if d := ask(subject); d.Data[list] == nil || d.Data["server_id"] != id {
				t.Errorf("%s: %v", subject, d.Data)
			}
		}
	}
	if d := ask("$SYS.REQ.ACCOUNT.USERS.CONNS"); d.Conns != 1 || d.Total != 1 {
		t.Errorf("connections: %+v", d)
	}
}
