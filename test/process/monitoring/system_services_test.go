//go:build integration

package monitoring

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

const (
	toAll    = "$SYS.REQ.SERVER.PING."
	toServer = "$SYS.REQ.SERVER."
)

// keys are the members of an object, sorted as JSON sorts them.
func keys(o web.Object) string { return strings.Join(slices.Sorted(maps.Keys(o)), " ") }

func TestSystemServices(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #84 services answer by id and by PING", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		id := admin.ConnectedServerId()
		for name, mark := range map[string]string{
			"VARZ": "server_id", "CONNZ": "num_connections", "SUBSZ": "num_subscriptions", "ROUTEZ": "num_routes", "GATEWAYZ": "outbound_gateways",
			"LEAFZ": "leafs", "ACCOUNTZ": "accounts", "JSZ": "disabled", "HEALTHZ": "status", "PROFILEZ": "error", "EXPVARZ": "memstats",
			"IPQUEUESZ": "", "RAFTZ": "",
		} {
			for _, subject := range []string{toAll + name, toServer + id + "." + name} {
				z := data(t, admin, subject, "")
				if _, ok := z[mark]; !ok && mark != "" {
					t.Errorf("%s: %v", subject, z)
				}
			}
		}
		nobody(t, admin, toAll+"STACKSZ")
		nobody(t, admin, toServer+id+".STACKSZ")
		nobody(t, admin, toAll+"RELOAD")
	})
	t.Run("JSZ of leaders only", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		silent(t, admin, toAll+"JSZ", `{"leader_only":true}`)
		silent(t, admin, own(admin, "JSZ"), `{"leader_only":true}`)
		data(t, admin, toAll+"JSZ", `{"leader_only":false}`)
	})
	t.Run("spec 04 #85 shapes of PING and STATSZ and IDZ", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		for _, subject := range []string{"$SYS.REQ.SERVER.PING", toAll + "STATSZ", toServer + admin.ConnectedServerId() + ".STATSZ"} {
			z := ask(t, admin, subject, "{}")
			s := member(t, z, "statsz")
			if keys(z) != "server statsz" || web.Number(t, s, "connections") != 1 || web.Number(t, s, "active_accounts") != 1 {
				t.Errorf("%s: %v", subject, z)
			}
			has(t, s, "start mem cores cpu connections total_connections active_accounts subscriptions sent received slow_consumers active_servers")
		}
		for _, subject := range []string{toAll + "IDZ", toServer + admin.ConnectedServerId() + ".IDZ"} {
			if z := ask(t, admin, subject, "{nonsense"); keys(z) != "host id name" || z["name"] != "n1" {
				t.Errorf("%s: %v", subject, z)
			}
		}
	})
	t.Run("spec 04 #86 malformed request bodies give 400", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		for _, body := range []string{"{bad", `{"limit":"x"}`, `{"server_name":7}`, `{"tags":"a"}`, "[]", " "} {
			if code, text := failure(t, ask(t, admin, toAll+"CONNZ", body)); code != 400 || text == "" {
				t.Errorf("%s: %d %s", body, code, text)
			}
		}
		if code, _ := failure(t, ask(t, admin, toAll+"STATSZ", "{bad")); code != 400 {
			t.Errorf("STATSZ: %d", code)
		}
		if z := data(t, admin, toAll+"CONNZ", `{"unknown":[1],"LIMIT":7}`); web.Number(t, z, "limit") != 7 {
			t.Errorf("unknown keys and other case: %v", z)
		}
	})
	t.Run("spec 04 #87 option errors give 500", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		for _, test := range []struct{ name, body, want string }{
			{"CONNZ", `{"sort":"bogus"}`, "invalid sorting option: bogus"},
			{"CONNZ", `{"filter_subject":"a"}`, "filter by subject only valid with account filtering"},
			{"CONNZ", `{"sort":"stop"}`, "sort by stop only valid on closed connections"},
			{"ACCOUNTZ", `{"account":"X"}`, "Account X does not exist"},
		} {
			if code, text := failure(t, ask(t, admin, toAll+test.name, test.body)); code != 500 || text != test.want {
				t.Errorf("%s %s: %d %s", test.name, test.body, code, text)
			}
		}
	})
	t.Run("spec 04 #88 requests without reply are ignored", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		cat := as(t, s, "cat")
		id, _ := cat.GetClientID()
		own := toServer + admin.ConnectedServerId()
		everything := follow(t, admin, ">")
		var sent []string
		for _, subject := range []string{toAll + "IDZ", toAll + "VARZ", own + ".RELOAD", own + ".KICK", "$SYS.REQ.ACCOUNT.A.INFO"} {
			natsgo.Publish(t, admin, subject, fmt.Sprintf(`{"cid":%d}`, id))
			sent = append(sent, subject)
		}
		natsgo.Flush(t, admin)
		ask(t, admin, toAll+"IDZ", "{}")
		for _, want := range sent {
			if e := skipStatsz(everything); e.subject != want {
				t.Errorf("%s was published, want %s", e.subject, want)
			}
		}
		// The response may reach a subscriber before the request does.
		last := []string{skipStatsz(everything).subject, skipStatsz(everything).subject}
		slices.Sort(last)
		if last[0] != toAll+"IDZ" || !strings.HasPrefix(last[1], nats.InboxPrefix) {
			t.Errorf("%q were published", last)
		}
		if !cat.IsConnected() || cat.FlushTimeout(natsgo.Patience) != nil {
			t.Error("a request without a reply subject was carried out")
		}
		for _, line := range s.Log() {
			if strings.Contains(line.Text, "Reloaded") {
				t.Errorf("logged %q", line.Text)
			}
		}
	})
	t.Run("spec 04 #89 server filters select responders", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		for _, filter := range []string{
			`{"server_name":"n"}`, `{"server_name":"n1","exact_match":true}`, `{"host":"127"}`, `{"tags":["foo:bar"," SECOND "]}`, `{"exact_match":true}`,
		} {
			data(t, admin, toAll+"HEALTHZ", filter)
			ask(t, admin, "$SYS.REQ.SERVER.PING", filter)
		}
		for _, filter := range []string{
			`{"server_name":"n","exact_match":true}`, `{"server_name":"n2"}`, `{"cluster":"c"}`, `{"host":"10.0"}`, `{"tags":["foo:bar","third"]}`,
			`{"domain":"d"}`, `{"server_name":"n1","host":"x"}`,
		} {
			for _, subject := range []string{toAll + "HEALTHZ", "$SYS.REQ.SERVER.PING", toServer + admin.ConnectedServerId() + ".VARZ", "$SYS.REQ.ACCOUNT.A.INFO"} {
				silent(t, admin, subject, filter)
			}
		}
	})
	t.Run("spec 04 #90 active_servers counts the responders", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		if s := member(t, ask(t, admin, "$SYS.REQ.SERVER.PING", ""), "statsz"); web.Number(t, s, "active_servers") != 1 {
			t.Errorf("statistics %v", s)
		}
	})
	t.Run("spec 04 #91 responses are compressed on request", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		for accepts, want := range map[string]string{
			"": "", "snappy": "snappy", "S2": "snappy", "gzip": "gzip", "gzip, snappy": "snappy", "GZIP": "gzip", "br": "identity",
		} {
			for _, name := range []string{"VARZ", "CONNZ"} {
				if z := object(t, decoded(t, admin, toAll+name, accepts, want)); member(t, z, "data")["server_id"] != admin.ConnectedServerId() {
					t.Errorf("%s, %q accepted: %v", name, accepts, z)
				}
			}
			object(t, decoded(t, admin, toAll+"STATSZ", accepts, ""))
			object(t, decoded(t, admin, toAll+"IDZ", accepts, ""))
		}
	})
	t.Run("spec 04 #92 CONNZ takes numeric state and subject filter", func(t *testing.T) {
		t.Parallel()
		s, admin := administer(t, administered)
		ann, bob := as(t, s, "ann"), as(t, s, "bob")
		natsgo.Subscribe(t, ann, "foo.*")
		end := follow(t, admin, "$SYS.ACCOUNT.A.DISCONNECT")
		bob.Close()
		end()
		for state, want := range []string{"ann", "bob", "annbob"} {
			if got := names(t, data(t, admin, toAll+"CONNZ", fmt.Sprintf(`{"acc":"A","state":%d}`, state))); got != want {
				t.Errorf("state %d: %s", state, got)
			}
		}
		for filter, want := range map[string]string{"foo.bar": "ann", "*.x": "ann", "bar": "", ">": "ann"} {
			if got := names(t, data(t, admin, toAll+"CONNZ", fmt.Sprintf(`{"acc":"A","filter_subject":%q}`, filter))); got != want {
				t.Errorf("subject %s: %s", filter, got)
			}
		}
	})
	t.Run("spec 04 #93 HEALTHZ reports inside data", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		if z := data(t, admin, toAll+"HEALTHZ", ""); z["status"] != "ok" || web.Number(t, z, "status_code") != 200 {
			t.Errorf("health %v", z)
		}
		answer := ask(t, admin, toAll+"HEALTHZ", `{"stream":"S"}`)
		z := member(t, answer, "data")
		if answer["error"] != nil || z["status"] != "error" || web.Number(t, z, "status_code") != 400 {
			t.Errorf("health %v", answer)
		}
	})
	t.Run("spec 04 #94 PROFILEZ returns a profile or an error", func(t *testing.T) {
		t.Parallel()
		_, admin := administer(t, administered)
		for _, body := range []string{`{"name":"goroutine"}`, `{"name":"heap"}`, `{"name":"goroutine","debug":1}`, `{"name":"cpu","duration":1000000}`} {
			z := data(t, admin, toAll+"PROFILEZ", body)
			if profile, err := base64.StdEncoding.DecodeString(text(z, "profile")); err != nil || len(profile) == 0 || z["error"] != nil {
				t.Errorf("%s: %v, %v", body, z, err)
			}
		}
		for body, want := range map[string]string{
			"": "Profile name not specified", `{"name":"x"}`: `Profile "x" not found`,
			`{"name":"cpu"}`: "Duration 0s should be between 0s and 15s", `{"name":"cpu","duration":16000000000}`: "Duration 16s should be between 0s and 15s",
		} {
			if z := data(t, admin, toAll+"PROFILEZ", body); z["error"] != want || z["profile"] != nil {
				t.Errorf("%s: %v", body, z)
			}
		}
	})
}

// decoded sends a request and returns the answer's body as it was before it was compressed.
func decoded(t *testing.T, nc *nats.Conn, subject, accepts, encoding string) []byte {
	t.Helper()
	m := nats.NewMsg(subject)
	if accepts != "" {
		m.Header.Set("Accept-Encoding", accepts)
	}
	answer, err := nc.RequestMsg(m, natsgo.Patience)
	if err != nil {
		t.Fatal(err)
	}
	if got := answer.Header.Get("Content-Encoding"); got != encoding {
		t.Errorf("%s, %q accepted: encoding %q, want %q", subject, accepts, got, encoding)
	}
	var r io.Reader = bytes.NewReader(answer.Data)
	switch encoding {
	case "snappy":
		r = s2.NewReader(r)
	case "gzip":
		if r, err = gzip.NewReader(r); err != nil {
			t.Fatal(err)
		}
	}
	document, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return document
}

// The documents are those of HTTP.
func TestSystemDocuments(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: administered, Args: web.AnyPort})
	site, admin := web.Of(s, t), as(t, s, "sys")
	for path, name := range map[string]string{
		"/varz": "VARZ", "/connz": "CONNZ", "/subsz": "SUBSZ", "/routez": "ROUTEZ", "/gatewayz": "GATEWAYZ", "/leafz": "LEAFZ",
		"/accountz": "ACCOUNTZ", "/jsz": "JSZ",
	} {
		if web, own := keys(site.Object(path)), keys(data(t, admin, toAll+name, "")); web != own {
			t.Errorf("%s: %s, want as over HTTP: %s", name, own, web)
		}
	}
}
