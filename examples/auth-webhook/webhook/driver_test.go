//go:build integration

package webhook

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

// serve answers as the service of the page does.
func serve(t *testing.T) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var a attempt
		if err := json.NewDecoder(r.Body).Decode(&a); err != nil || r.Header.Get("Authorization") != "Bearer s3cret" {
			w.WriteHeader(http.StatusTeapot)
			return
		}
		switch {
		case a.User == "ann" && a.Password == "ann-secret":
			fmt.Fprint(w, `{"account": "SHOP", "publish": ["orders.>"]}`)
		case a.User == "echo":
			fmt.Fprint(w, a.Password)
		case a.Token == "nobody":
			fmt.Fprint(w, `{}`)
		case a.User == "ann":
			w.WriteHeader(http.StatusForbidden)
		case a.User == "broken":
			w.WriteHeader(http.StatusInternalServerError)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestConformance(t *testing.T) {
	authtest.Run(t, authtest.Suite{
		Driver:   Driver{},
		Settings: fmt.Sprintf(`{"url": %q, "secret": "s3cret"}`, serve(t)),
		Invalid:  map[string]string{"no address": `{}`, "another scheme": `{"url": "ftp://host"}`, "no host": `{"url": "http:///auth"}`},
		Cases: []authtest.Case{
			{
				Name: "known", Attempt: auth.Attempt{User: "ann", Password: "ann-secret"}, Outcome: auth.Accept,
				Identity: &auth.Identity{
					User: "ann", Key: "ann", Account: "SHOP", Permissions: &auth.Permissions{Publish: auth.Subjects{Allow: []string{"orders.>"}}},
				},
			},
			{Name: "wrong password", Attempt: auth.Attempt{User: "ann", Password: "x"}, Outcome: auth.Reject},
			{Name: "somebody else's", Attempt: auth.Attempt{User: "bob", Password: "x"}, Outcome: auth.NotMine},
			{Name: "denied", Attempt: auth.Attempt{User: "echo", Password: `{"result":"deny"}`}, Outcome: auth.Reject},
			{
				Name: "a name beside a token", Attempt: auth.Attempt{User: "boss", Token: "nobody"},
				Outcome: auth.Accept, Identity: &auth.Identity{User: "[REDACTED]", Key: "[REDACTED]"},
			},
			{
				Name: "malformed rights", Outcome: auth.Reject,
				Attempt: auth.Attempt{User: "echo", Password: `{"result":"allow","publish":null}`},
			},
			{Name: "nothing shown", Outcome: auth.NotMine},
		},
	})
}

// A service that fails lets nobody in, and leaves nobody to others.
func TestFailures(t *testing.T) {
	a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q, "secret": "s3cret"}`, serve(t)))
	for _, attempt := range []auth.Attempt{{User: "broken"}, {Token: "nobody"}} {
		if verdict, err := a.Authenticate(t.Context(), &attempt); err == nil {
			t.Errorf("%+v: %+v without an error", attempt, verdict)
		}
	}
	stranger, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q}`, serve(t)))
	if verdict, err := stranger.Authenticate(t.Context(), &auth.Attempt{User: "ann", Password: "ann-secret"}); err == nil {
		t.Errorf("without the secret: %+v", verdict)
	}
}

func TestEmptyListsPermitNothingAndUnclearOnesFail(t *testing.T) {
	a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"url": %q, "secret": "s3cret"}`, serve(t)))
	verdict, err := a.Authenticate(t.Context(), &auth.Attempt{User: "echo", Password: `{"publish":[],"subscribe":[]}`})
	if err != nil {
		t.Fatal(err)
	}
	none := auth.Subjects{Allow: []string{}}
	if got := verdict.Identity.Permissions; !reflect.DeepEqual(got, &auth.Permissions{Publish: none, Subscribe: none}) {
		t.Errorf("the permissions are %#v", got)
	}
	for _, response := range []string{
		`null`, `{"publish":null}`, `{"pubish":[]}`, `{"error":"no such user"}`, `{"user":null}`, `{"account":""}`,
	} {
		if verdict, err := a.Authenticate(t.Context(), &auth.Attempt{User: "echo", Password: response}); err == nil {
			t.Errorf("%s gives %+v", response, verdict)
		}
	}
}
