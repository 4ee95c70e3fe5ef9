//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// calls are the endpoints of streams, with the types of their answers.
var calls = map[string]string{
	"INFO": "account_info_response", "STREAM.NAMES": "stream_names_response", "STREAM.LIST": "stream_list_response",
	"STREAM.CREATE.S": "stream_create_response", "STREAM.UPDATE.S": "stream_update_response", "STREAM.INFO.S": "stream_info_response",
	"STREAM.DELETE.S": "stream_delete_response", "STREAM.PURGE.S": "stream_purge_response",
	"STREAM.MSG.GET.S": "stream_msg_get_response", "STREAM.MSG.DELETE.S": "stream_msg_delete_response",
	"STREAM.SNAPSHOT.S": "stream_snapshot_response", "STREAM.RESTORE.S": "stream_restore_response",
	"STREAM.LEADER.STEPDOWN.S": "stream_leader_stepdown_response", "STREAM.PEER.REMOVE.S": "stream_remove_peer_response",
	"STREAM.PEER.EVACUATE.S": "stream_evacuate_peer_response", "STREAM.CANCEL_MOVE.S": "stream_cancel_move_response",
}

const typePrefix = "io.nats.jetstream.api.v1."

func TestEnvelope(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams+`accounts {
  $SYS { users: [{user: sys, password: p}] }
  A { jetstream: enabled, users: [{user: ann, password: p}] }
  B { users: [{user: bob, password: p}] }
}
no_auth_user: ann
`)
	t.Run("spec 05 #1 every response names its type", func(t *testing.T) {
		c := c.in(t)
		for subject, name := range calls {
			c.call(subject, `{"nope":1}`).has("type", typePrefix+name)
		}
	})
	t.Run("spec 05 #2 errors carry code and err_code and description", func(t *testing.T) {
		d := c.in(t).refused("STREAM.INFO.NOPE", "", 10059, "stream not found")
		d.has("error", `{"code":404,"description":"stream not found","err_code":10059}`)
	})
	t.Run("spec 05 #3 unknown API subjects get no reply", func(t *testing.T) {
		c := c.in(t)
		for _, subject := range []string{"$JS.API.FOO", "$JS.API.FOO.BAR", "$JS.API.STREAM.INFO", "$JS.API.STREAM.INFO.a.b", "$JS.API.STREAM.TEMPLATE.NAMES"} {
			c.unanswered(subject, "")
		}
		c.nobody("$JS.API.DIRECT.GET.NOPE", `{"seq":1}`)
		c.nobody("$JS.API.CONSUMER.MSG.NEXT.S.nope", "")
	})
	t.Run("spec 05 #5 account without JetStream gets 10039", func(t *testing.T) {
		bob := connect(t, s, "bob:p")
		for subject, name := range calls {
			code, text := 10039, "JetStream not enabled for account"
			if strings.Contains(subject, ".LEADER.") || strings.Contains(subject, ".PEER.") || strings.Contains(subject, "MOVE") {
				code, text = 10010, "JetStream clustering support required"
			}
			bob.refused(subject, "", code, text).has("type", typePrefix+name)
		}
	})
	t.Run("spec 05 #6 system account has no JetStream", func(t *testing.T) {
		sys := connect(t, s, "sys:p")
		for subject := range calls {
			name := "system_response"
			if subject == "INFO" {
				name = "account_info_response"
			}
			sys.refused(subject, "", 10039, "").has("type", typePrefix+name)
		}
	})
	t.Run("spec 05 #9 NAMES ignores a garbage body", func(t *testing.T) {
		c := c.in(t)
		for _, body := range []string{"garbage", "null", " 5", ""} {
			c.done("STREAM.NAMES", body).has("total", "0", "limit", "1024")
		}
		c.refused("STREAM.NAMES", " {garbage", 10025, "")
	})
	t.Run("spec 05 #10 DELETE rejects a non-empty body", func(t *testing.T) {
		c := c.in(t)
		c.create("S", "")
		c.refused("STREAM.DELETE.S", `{"x":1}`, 10038, "expected an empty request payload")
		c.done("STREAM.DELETE.S", "{}").has("success", "true")
	})
	t.Run("spec 05 #11 MSG.GET rejects an empty body", func(t *testing.T) {
		c := c.in(t)
		c.create("S", "")
		for _, call := range []string{"MSG.GET", "MSG.DELETE", "SNAPSHOT", "RESTORE"} {
			c.refused("STREAM."+call+".S", "", 10003, "bad request")
			c.refused("STREAM."+call+".S", "{}", 10003, "bad request")
		}
	})
	t.Run("spec 05 #12 required API level is checked", func(t *testing.T) {
		c := c.in(t)
		for level, code := range map[string]string{"6": "10185", "x": "10185", "5": ""} {
			d := document{t, string(c.exchange("$JS.API.INFO", "", "Nats-Required-Api-Level: "+level).Data)}
			d.has("type", typePrefix+"account_info_response", "error/err_code", code)
		}
	})
	t.Run("spec 05 #13 create works without a reply subject", func(t *testing.T) {
		c := c.in(t)
		if err := c.Publish("$JS.API.STREAM.CREATE.QUIET", []byte(`{"name":"QUIET"}`)); err != nil {
			t.Fatal(err)
		}
		until(t, "the stream is there", func() bool { return c.call("STREAM.INFO.QUIET", "").get("error") == "" })
	})
	t.Run("spec 05 #18 cluster operations give 10010", func(t *testing.T) {
		c := c.in(t)
		for _, call := range []string{"LEADER.STEPDOWN", "PEER.REMOVE", "PEER.EVACUATE", "CANCEL_MOVE"} {
			c.refused("STREAM."+call+".S", "", 10010, "JetStream clustering support required")
		}
		c.unanswered("$JS.API.META.LEADER.STEPDOWN", "")
	})
}

func TestWithoutJetStream(t *testing.T) {
	t.Parallel()
	_, c := start(t, "server_name: n1")
	t.Run("spec 05 #4 server without JetStream gives 503", func(t *testing.T) { c.in(t).nobody("$JS.API.INFO", "") })
}

func TestStrictness(t *testing.T) {
	t.Parallel()
	strict := serve(t)
	_, lax := start(t, "jetstream { store_dir: data, strict: false }")
	t.Run("spec 05 #7 strict mode rejects unknown fields", func(t *testing.T) {
		const body = `{"name":"S","nope":1}`
		strict.in(t).refused("STREAM.CREATE.S", body, 10025, `invalid JSON: json: unknown field "nope"`)
		lax.in(t).done("STREAM.CREATE.S", body)
	})
	t.Run("spec 05 #8 invalid JSON gives 10025", func(t *testing.T) {
		for _, c := range []*client{strict.in(t), lax.in(t)} {
			for _, body := range []string{"{", `{"name":5}`, `{"name":"S"} x`} {
				d := c.refused("STREAM.CREATE.S", body, 10025, "")
				if text := d.get("error/description"); len(text) < 14 || text[:14] != "invalid JSON: " {
					t.Errorf("%s: %s", body, text)
				}
			}
		}
	})
}

func TestDomain(t *testing.T) {
	t.Parallel()
	s, c := start(t, "server_name: n1\njetstream { store_dir: data, domain: D }")
	t.Run("spec 05 #14 INFO announces JetStream and its API level", func(t *testing.T) {
		info := wire.Open(t, s.Addr()).Info()
		if info["jetstream"] != true || info["domain"] != "D" || fmt.Sprint(info["api_lvl"]) != "5" {
			t.Errorf("INFO %v", info)
		}
	})
	t.Run("spec 05 #15 domain prefix reaches the API", func(t *testing.T) {
		c := c.in(t)
		document{t, c.ask("$JS.D.API.STREAM.NAMES", "")}.has("total", "0")
		document{t, c.ask("$JS.D.API.INFO", "")}.has("domain", "D")
		c.nobody("$JS.X.API.INFO", "")
	})
	t.Run("spec 05 #16 domain prefix reaches KV subjects", func(t *testing.T) {
		c := c.in(t)
		c.create("KV_b", `"subjects":["$KV.b.>"]`)
		c.publish("$JS.D.API.$KV.b.k", "v").has("stream", "KV_b", "seq", "1")
		c.done("STREAM.MSG.GET.KV_b", `{"seq":1}`).has("message/subject", "$KV.b.k")
	})
	t.Run("spec 05 #17 responses name the domain", func(t *testing.T) {
		c := c.in(t)
		c.create("S", "").has("domain", "")
		if ack := c.publish("S", "x"); ack.text != `{"stream":"S","domain":"D","seq":1}` {
			t.Error(ack.text)
		}
		c.done("STREAM.UPDATE.S", `{"name":"S"}`).has("domain", "D")
		c.done("STREAM.INFO.S", "").has("domain", "D")
		if list := c.done("STREAM.LIST", `{"subject":"S"}`); list.get("streams") == "" || !contains(list.get("streams"), `"domain":"D"`) {
			t.Error(list.text)
		}
	})
}

func TestDomainAnswersAccountsWithoutJetStream(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: data, domain: D }, system_account: SYS
accounts { A { jetstream: enabled }, B { users: [{user: b, password: p}] }, SYS { users: [{user: sys, password: p}] } }`})
	for _, user := range []string{"b:p", "sys:p"} {
		document{t, connect(t, s, user).ask("$JS.D.API.INFO", "")}.isError(10039, "")
	}
}

func TestConsumersOfMissingStreamAreAnEmptyList(t *testing.T) {
	t.Parallel()
	c := serve(t)
	for _, call := range []string{"CONSUMER.LIST.NOPE", "CONSUMER.NAMES.NOPE"} {
		c.refused(call, "", 10059, "").has("consumers", "[]")
	}
}
