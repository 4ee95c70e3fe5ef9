//go:build integration

package monitoring

import (
	"encoding/json"
	"slices"
	"testing"
)

// What accounts offer each other and how they map subjects, as /accountz tells it.
func TestAccountDetail(t *testing.T) {
	t.Parallel()
	_, site := start(t, `accounts {
		A {
			mappings: { m.a: [ { dest: b, weight: 40 }, { dest: c, weight: 10 } ], m.l: [ { dest: m.l, weight: 30 }, { dest: d, weight: 30 } ] }
			exports: [
				{ stream: "s.*", accounts: [ B ] }
				{ service: "pos.*", account_token_position: 2, response: chunked }
				{ service: svc, latency: { sampling: headers, subject: lat } }
			]
		}
		B { imports: [
			{ stream: { account: A, subject: "s.*" }, prefix: p }
			{ service: { account: A, subject: pos.B }, to: me, share: true }
			{ service: { account: A, subject: svc } }
		] }
	}`)
	detail := func(account string) map[string]any {
		return site.Object("/accountz?acc=" + account)["account_detail"].(map[string]any)
	}
	expectJSON(t, detail("A")["mappings"], `{
		"m.a": [ { "subject": "c", "weight": 10 }, { "subject": "b", "weight": 50 }, { "subject": "m.a", "weight": 100 } ],
		"m.l": [ { "subject": "m.l", "weight": 30 }, { "subject": "d", "weight": 60 } ] }`)
	expectJSON(t, detail("A")["exports"], `[
		{ "subject": "s.*", "type": "stream", "approved_accounts": [ "B" ] },
		{ "subject": "pos.*", "type": "service", "response_type": "Chunked", "account_token_position": 2 },
		{ "subject": "svc", "type": "service", "response_type": "Singleton", "service_latency": { "sampling": "headers", "results": "lat" } } ]`)
	// Every account has imports of the system account beside its own.
	imports := slices.DeleteFunc(detail("B")["imports"].([]any), func(i any) bool {
		return i.(map[string]any)["account"] == "$SYS"
	})
	expectJSON(t, imports, `[
		{ "subject": "s.*", "account": "A", "local_subject": "p.s.*", "type": "stream", "invalid": false, "share": false, "tracking": false },
		{ "subject": "pos.B", "account": "A", "to": "me", "local_subject": "me", "type": "service", "invalid": false, "share": true, "tracking": false },
		{ "subject": "svc", "account": "A", "to": "svc", "local_subject": "svc", "type": "service", "invalid": false, "share": false, "tracking": false,
			"latency": { "sampling": "headers", "results": "lat" } } ]`)
}

// expectJSON compares a value with a document.
func expectJSON(t *testing.T, got any, want string) {
	t.Helper()
	var wanted any
	if err := json.Unmarshal([]byte(want), &wanted); err != nil {
		t.Fatal(err)
	}
	g, err := json.Marshal(got)
	if err != nil {
		t.Fatal(err)
	}
	w, err := json.Marshal(wanted)
	if err != nil {
		t.Fatal(err)
	}
	if string(g) != string(w) {
		t.Errorf("got  %s\nwant %s", g, w)
	}
}
