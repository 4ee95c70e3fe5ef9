package host

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
)

func TestReturnOfAPluginEndsOnlyItsOwnOutage(t *testing.T) {
	t.Parallel()
	driver := &fake{name: "remote", reads: []auth.AttemptField{auth.ReadsUser}}
	driver.answer = func(context.Context, string, *auth.Attempt) (auth.Verdict, error) {
		return auth.Verdict{}, &net.OpError{Op: "dial", Err: errors.New("refused")}
	}
	a := serving(t, Environment{}, "auth: [{driver: remote}]", driver)
	state := artefact.Restarting
	a.current.Load().links[0].status = func() artefact.Status { return artefact.Status{State: state} }
	expect := func(when string, want int) {
		t.Helper()
		if got := a.Outages(); len(got) != want {
			t.Errorf("%s: got the outages %+v, want %d", when, got, want)
		}
	}
	fail := func(users ...string) {
		for _, user := range users {
			if _, err := a.Authenticate(t.Context(), &auth.Attempt{User: user}); err == nil {
				t.Fatalf("the login of %s has not failed", user)
			}
		}
	}
	fail("ann", "bob")
	expect("while the plugin is down", 1)
	state = artefact.Running
	expect("after its return", 0)
	fail("ann", "bob")
	expect("while its backend is down", 1)
}
