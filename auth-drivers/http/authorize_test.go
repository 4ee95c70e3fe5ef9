package http

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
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
