//go:build integration

package streams

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// next returns the next message of a subscription as a document.
func next(t *testing.T, sub *nats.Subscription) (subject string, d document) {
	t.Helper()
	m, err := sub.NextMsg(natsgo.Patience)
	if err != nil {
		t.Fatalf("waiting on %s: %v", sub.Subject, err)
	}
	return m.Subject, document{t, string(m.Data)}
}

func TestAdvisories(t *testing.T) {
	t.Parallel()
	_, c := start(t, "server_name: n1\njetstream { store_dir: data, domain: D }")
	t.Run("spec 05 #128 stream advisories", func(t *testing.T) {
		c := c.in(t)
		sub := natsgo.Subscribe(t, c.Conn, "$JS.EVENT.ADVISORY.STREAM.>")
		c.create("S", "")
		c.create("S", "")
		c.done("STREAM.UPDATE.S", `{"name":"S"}`)
		c.done("STREAM.DELETE.S", "")
		for _, want := range []struct{ subject, action string }{{"CREATED", "create"}, {"UPDATED", "modify"}, {"DELETED", "delete"}} {
			subject, d := next(t, sub)
			if subject != "$JS.EVENT.ADVISORY.STREAM."+want.subject+".S" || d.get("id") == "" || d.get("timestamp") == "" {
				t.Errorf("%s: %s", subject, d.text)
			}
			d.has("type", "io.nats.jetstream.advisory.v1.stream_action", "stream", "S", "action", want.action, "domain", "D")
		}
	})
	t.Run("spec 05 #129 API audit advisory", func(t *testing.T) {
		// An advisory follows its response, so that of an earlier request could still arrive on a shared server.
		_, c := start(t, "server_name: n1\njetstream { store_dir: data, domain: D }")
		sub := natsgo.Subscribe(t, c.Conn, "$JS.EVENT.ADVISORY.API")
		c.create("AUDIT", "")
		_, d := next(t, sub)
		d.has("type", "io.nats.jetstream.advisory.v1.api_audit", "server", "n1", "subject", "$JS.API.STREAM.CREATE.AUDIT", "request", `{"name":"AUDIT"}`,
			"client/acc", "$G", "client/kind", "Client", "client/client_type", "nats", "client/lang", "go", "client/server", "n1", "client/jwt", "")
		if !strings.HasPrefix(d.get("response"), `{"type":"io.nats.jetstream.api.v1.stream_create_response"`) || d.get("client/host") != "127.0.0.1" {
			t.Error(d.text)
		}
		c.stored("AUDIT", "")
		c.done("STREAM.MSG.GET.AUDIT", `{"seq":1}`)
		c.call("STREAM.INFO.NOPE", "")
		_, d = next(t, sub)
		d.has("subject", "$JS.API.STREAM.INFO.NOPE", "request", "")
	})
}

func TestMarkersAreRepublished(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"max_age":100000000,"allow_msg_ttl":true,"subject_delete_marker_ttl":1000000000,"republish":{"src":"S","dest":"again"}`)
	sub := natsgo.Subscribe(t, c.Conn, "again")
	c.stored("S", "x")
	next(t, sub)
	if h := must(sub.NextMsg(natsgo.Patience))(t).Header; h.Get("Nats-Marker-Reason") != "MaxAge" || h.Get("Nats-Last-Sequence") != "1" {
		t.Error(h)
	}
}

func TestAuditDoesNotNameUsersOfOtherAccounts(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: streams + `accounts {
  A { jetstream: enabled, users: [{user: a, password: p}], exports: [{service: "$JS.API.>"}] }
  B { users: [{user: b, password: p}], imports: [{service: {account: A, subject: "$JS.API.>"}, to: "theirs.>"}] }
}`})
	a := connect(t, s, "a:p")
	sub := natsgo.Subscribe(t, a.Conn, "$JS.EVENT.ADVISORY.API")
	check(t, a.Flush())
	connect(t, s, "b:p").ask("theirs.INFO", "")
	_, audit := next(t, sub)
	audit.has("client/acc", "B", "client/svc", "A", "client/user", "", "client/host", "")
}
