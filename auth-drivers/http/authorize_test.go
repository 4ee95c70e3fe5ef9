package http

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestOnlyAPlainAllowPermitsASubject(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request auth.Request
		_ = json.NewDecoder(r.Body).Decode(&request)
		code, body, _ := strings.Cut(request.User, " ")
		status, _ := strconv.Atoi(code)
		w.WriteHeader(max(status, http.StatusOK))
		fmt.Fprint(w, body)
	}))
	defer service.Close()
	cases := []authtest.RequestCase{
		{Name: `200 {"result": "allow"}`, Outcome: auth.Accept},
		{Name: `200 {"result": "deny", "why": "x"}`, Outcome: auth.Reject},
		{Name: `200 {"result": "ignore"}`, Outcome: auth.NotMine},
		{Name: `200 {"result": "allow", "result": "deny"}`, Outcome: auth.Reject},
		{Name: `200 {"result": "allow", "expires": 1}`, Outcome: auth.Reject},
		{Name: `403`, Outcome: auth.Reject},
		{Name: `200 {}`, Fails: true},
		{Name: `200 <html>`, Fails: true},
		{Name: `404`, Fails: true},
		{Name: `500 {"result": "allow"}`, Fails: true},
	}
	for i, c := range cases {
		cases[i].Request = auth.Request{Action: auth.Publish, Subject: "a", User: c.Name}
	}
	settings := fmt.Sprintf(`{"authorize_url": %q}`, service.URL)
	authtest.Run(t, authtest.Suite{Driver: Driver{}, Settings: settings, Requests: cases})
}

func checkDecision(t rapid.TB, body string) {
	d, err := new(authenticator).readDecision([]byte(body))
	var members map[string]any
	_ = json.Unmarshal([]byte(strings.TrimPrefix(body, "\ufeff")), &members)
	if err == nil && d.outcome == auth.Accept && (len(members) != 1 || members["result"] != "allow") {
		t.Fatalf("%q is a yes", body)
	}
}

func TestNoOtherBodyIsAYes(t *testing.T) {
	member := rapid.SampledFrom([]string{
		`"result":"allow"`, `"result":"deny"`, `"Result":"allow"`, `"result":true`, `"result":null`, `"a":1`, `}`, ``,
	})
	proptest.Check(t, func(t *rapid.T) {
		checkDecision(t, "{"+strings.Join(rapid.SliceOfN(member, 0, 3).Draw(t, "members"), ",")+"}")
	})
}

func FuzzDecision(f *testing.F) {
	f.Add(`{"result": "allow"}`)
	f.Fuzz(func(t *testing.T, body string) { checkDecision(t, body) })
}
