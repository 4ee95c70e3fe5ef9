//go:build integration

package streams

import (
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// tenants is a configuration with account B and, if it is not left out, account A.
func tenants(withA bool) string {
	config := streams + `http: "127.0.0.1:-1", system_account: SYS
accounts {
	SYS { users: [{user: s, password: s}], exports: [{service: "$JS.API.>"}] }
	B {
		users: [{user: b, password: b}], jetstream: enabled
		imports: [{service: {account: SYS, subject: "$JS.API.>"}, to: "system.>"}]
	}
`
	if withA {
		config += "A { users: [{user: a, password: a}], jetstream: enabled }\n"
	}
	return config + "}"
}

func TestAccountPurgeDeletesTheStreamsOfOneAccount(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: tenants(true)})
	a, b, system := connect(t, s, "a:a"), connect(t, s, "b:b"), connect(t, s, "s:s")
	a.create("FILE", `"deny_purge":true`)
	a.create("MEMORY", `"storage":"memory"`)
	a.stored("FILE", "x")
	a.done("CONSUMER.CREATE.FILE.c", `{"stream_name":"FILE","config":{"durable_name":"c"}}`)
	b.create("KEPT", "")

	a.unanswered("$JS.API.ACCOUNT.PURGE.A", "")
	b.unanswered("system.ACCOUNT.PURGE.A", "")
	a.done("INFO", "").has("streams", "2")

	system.done("ACCOUNT.PURGE.A", "").has("type", "io.nats.jetstream.api.v1.account_purge_response", "initiated", "true")
	a.done("INFO", "").has("streams", "0", "consumers", "0", "storage", "0")
	system.done("ACCOUNT.PURGE.UNKNOWN", "").has("initiated", "true")
	system.refused("ACCOUNT.PURGE.a/b", "", 10051, "account name can not contain path separators")

	s.Kill()
	s = server.Start(t, server.Options{Config: tenants(true), Dir: s.Path("")})
	connect(t, s, "a:a").done("INFO", "").has("streams", "0")
	connect(t, s, "b:b").done("INFO", "").has("streams", "1")
}

func TestStreamsOfARemovedAccountAreAWarningUntilPurged(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"reload", "restart"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			s := server.Start(t, server.Options{Config: tenants(true)})
			a := connect(t, s, "a:a")
			a.create("S", "")
			a.stored("S", "x")
			a.done("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c"}}`)
			a.Close()
			if how == "reload" {
				s.Reload(tenants(false))
			} else {
				s.Stop()
				s = server.Start(t, server.Options{Config: tenants(false), Dir: s.Path("")})
			}
			site := web.Of(s, t)
			got := site.Request(http.MethodGet, "/healthz")
			if got.Status != http.StatusOK || !strings.Contains(got.Body, "account 'A' could not be resolved") {
				t.Errorf("before the purge: %d %s", got.Status, got.Body)
			}
			connect(t, s, "s:s").done("ACCOUNT.PURGE.A", "").has("initiated", "true")
			if got := site.Get("/healthz"); got.Body != `{"status":"ok"}` {
				t.Errorf("after the purge: %s", got.Body)
			}
			s.Stop()
			s = server.Start(t, server.Options{Config: tenants(true), Dir: s.Path("")})
			connect(t, s, "a:a").done("INFO", "").has("streams", "0")
		})
	}
}

func TestRemovingAnAccountWithoutStreamsLeavesNoWarning(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: tenants(true)})
	s.Reload(tenants(false))
	if got := web.Of(s, t).Get("/healthz"); got.Body != `{"status":"ok"}` {
		t.Error(got.Body)
	}
}

// An account that a resolver does not find may be missing by accident, so it fails the health check.
func TestPurgeEndsTheHealthFailureOfAnUnresolvedAccount(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	account := r.Account("A")
	account.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1}
	s := server.Start(t, server.Options{Config: streams + r.Memory(account)})
	(&client{t, natsgo.Connect(t, s.URL(""), account.User().Option())}).create("S", "")
	s.Stop()

	s = server.Start(t, server.Options{Config: streams + r.Memory(), Args: web.AnyPort, Dir: s.Path("")})
	site := web.Of(s, t)
	if got := site.Request(http.MethodGet, "/healthz"); got.Status != http.StatusServiceUnavailable {
		t.Errorf("before the purge: %d %s", got.Status, got.Body)
	}
	(&client{t, natsgo.Connect(t, s.URL(""), r.System.User().Option())}).done("ACCOUNT.PURGE."+account.Public, "")
	site.Get("/healthz")
}

func TestUnsetLimitsOfAJWTAreReportedAsUnlimited(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	flat, tiered := r.Account("FLAT"), r.Account("TIERED")
	flat.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: 1000, DiskMaxStreamBytes: 500}
	tiered.Claims.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R1": {DiskStorage: 1000}}
	s := server.Start(t, server.Options{Config: streams + r.Memory(flat, tiered)})
	(&client{t, natsgo.Connect(t, s.URL(""), flat.User().Option())}).done("INFO", "").has(
		"limits/max_ack_pending", "-1", "limits/memory_max_stream_bytes", "-1", "limits/storage_max_stream_bytes", "500")
	(&client{t, natsgo.Connect(t, s.URL(""), tiered.User().Option())}).done("INFO", "").has(
		"tiers/R1/limits/max_ack_pending", "-1", "tiers/R1/limits/storage_max_stream_bytes", "-1")
}

func TestMovingAConsumerRequiresACluster(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.refused("CONSUMER.PEER.REMOVE.S.c", `{"peer":"n2"}`, 10010, "JetStream clustering support required")
	c.refused("CONSUMER.PEER.EVACUATE.S.c", `{"peer":"n2"}`, 10010, "JetStream clustering support required")
}
