//go:build integration

package monitoring

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// cid is the body of a command about a client.
func cid(c *wire.Conn) string { return fmt.Sprintf(`{"cid":%v}`, c.Info()["client_id"]) }

// own is the subject of a command to the server of a connection.
func own(admin *nats.Conn, name string) string {
	return toServer + admin.ConnectedServerId() + "." + name
}

// done checks that a command was carried out.
func done(t *testing.T, answer web.Object) {
	t.Helper()
	if keys(answer) != "server" {
		t.Errorf("the answer is %v", answer)
	}
}

func TestSystemCommands(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #95 KICK closes a client", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		next := follow(t, admin, "$SYS.ACCOUNT.A.DISCONNECT")
		c := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p"`)
		done(t, ask(t, admin, own(admin, "KICK"), cid(c)))
		c.ExpectClosed()
		if e := next(); e.Object["reason"] != "Kicked" {
			t.Errorf("the end: %v", e)
		}
		for _, body := range []string{`{"cid":99999}`, cid(c), "{}"} {
			if code, text := failure(t, ask(t, admin, own(admin, "KICK"), body)); code != 500 || text != "no such client or leafnode id" {
				t.Errorf("%s: %d %s", body, code, text)
			}
		}
		for _, body := range []string{"", "{bad", `{"cid":"x"}`} {
			silent(t, admin, own(admin, "KICK"), body)
			silent(t, admin, own(admin, "LDM"), body)
		}
	})
	t.Run("spec 04 #96 LDM notifies one client", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		c := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p","protocol":1`)
		c.ExpectInfo() // that of its connection
		done(t, ask(t, admin, own(admin, "LDM"), cid(c)))
		if i := c.ExpectInfo(); i["ldm"] != true {
			t.Errorf("INFO %+v", i)
		}
		c.Sync()
		old := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p","protocol":0`)
		const text = "client does not support Lame Duck Mode or is not ready to receive the notification"
		if code, got := failure(t, ask(t, admin, own(admin, "LDM"), cid(old))); code != 500 || got != text {
			t.Errorf("a client of an older protocol: %d %s", code, got)
		}
		if code, got := failure(t, ask(t, admin, own(admin, "LDM"), `{"cid":99999}`)); code != 500 || got != "no such client id" {
			t.Errorf("nobody: %d %s", code, got)
		}
	})
	t.Run("spec 01 #116 LDM and KICK affect one client", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		first, second := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p","protocol":1`), wire.Ready(t, s.Addr(), `"user":"bob","pass":"p","protocol":1`)
		first.ExpectInfo() // that of its connection
		second.ExpectInfo()
		done(t, ask(t, admin, own(admin, "LDM"), cid(first)))
		if i := first.ExpectInfo(); i["ldm"] != true {
			t.Errorf("INFO %+v", i)
		}
		done(t, ask(t, admin, own(admin, "KICK"), cid(first)))
		first.ExpectClosed()
		second.Sync() // it was sent nothing before
	})
	t.Run("spec 04 #97 RELOAD rereads the configuration", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		before := moment(t, data(t, admin, toAll+"VARZ", ""), "config_load_time")
		s.Write("server.conf", administered+"\nmax_payload: 1234\n")
		done(t, ask(t, admin, own(admin, "RELOAD"), ""))
		z := data(t, admin, toAll+"VARZ", "")
		if after := moment(t, z, "config_load_time"); !after.After(before) || web.Number(t, z, "max_payload") != 1234 {
			t.Errorf("loaded at %v, before it at %v, max_payload %v", after, before, z["max_payload"])
		}
		silent(t, admin, own(admin, "RELOAD"), `{"server_name":"other"}`)
	})
	t.Run("spec 02 #107 reload through the system account", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		done(t, ask(t, admin, own(admin, "RELOAD"), "{}"))
		s.Write("server.conf", administered+"\nport: 1\nmax_payload: many\n")
		if code, text := failure(t, ask(t, admin, own(admin, "RELOAD"), "")); code != 500 || text == "" {
			t.Errorf("%d %s", code, text)
		}
		s.WaitFor("Failed to reload server configuration: ")
		// What is asked for meanwhile is answered.
		ask(t, admin, toAll+"IDZ", "")
	})
}

// Without a file there is nothing to read again.
func TestSystemReloadWithoutFile(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	nc := natsgo.Connect(t, s.URL(""))
	nobody(t, nc, toServer+nc.ConnectedServerId()+".RELOAD")
}

// A profile that takes its time keeps nobody else waiting, and ends with the server.
func TestSystemLongProfile(t *testing.T) {
	t.Parallel()
	s, admin := administer(t, administered)
	if err := admin.PublishRequest(toAll+"PROFILEZ", nats.NewInbox(), []byte(`{"name":"cpu","duration":15000000000}`)); err != nil {
		t.Fatal(err)
	}
	ask(t, admin, toAll+"IDZ", "")
	began := time.Now()
	if s.Stop(); time.Since(began) > 10*time.Second {
		t.Errorf("the server ended after %v", time.Since(began))
	}
}
