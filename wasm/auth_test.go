package wasm_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/wasm"
)

// openGate opens the authenticator for tests.
func openGate(t *testing.T, settings string) (auth.Authenticator, error) {
	t.Helper()
	p, err := load(t, "testdata/gate.wasm", `{"limits": {"memory": "4M"}}`)
	if err != nil {
		t.Fatal(err)
	}
	read, err := conformance.Settings(t, p.Auth.Describe().Options, settings)
	if err != nil {
		t.Fatal(err)
	}
	return p.Auth.Open(t.Context(), read, new(conformance.Host))
}

// Whatever an authenticator does instead of answering is an error, which lets nobody in, and the next one who comes is judged as ever.
func TestHostileAuthenticators(t *testing.T) {
	gate, err := openGate(t, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	defer gate.Close(context.Background())
	for user, want := range map[string]error{
		"loops": wasm.ErrFuel, "traps": wasm.ErrTrap, "recurses": wasm.ErrFuel, "allocates": wasm.ErrFuel, "lies": wasm.ErrTrap, "garbage": wasm.ErrAnswer, "fails": nil,
	} {
		verdict, err := gate.Authenticate(t.Context(), &auth.Attempt{User: user})
		if err == nil || want != nil && !errors.Is(err, want) || verdict.Outcome == auth.Accept {
			t.Errorf("%s: %+v, %v, want %v", user, verdict, err, want)
		}
		if invalid := outage.IsInvalidVerdict(err); invalid != (user == "garbage") {
			t.Errorf("%s: the verdict counts as invalid: %t", user, invalid)
		}
		verdict, err = gate.Authenticate(t.Context(), &auth.Attempt{User: "good"})
		if err != nil || verdict.Outcome != auth.Accept || verdict.Identity.User != "good" {
			t.Errorf("after %s: %+v, %v", user, verdict, err)
		}
	}
	if verdict, err := gate.Authenticate(t.Context(), &auth.Attempt{User: "other"}); err != nil || verdict.Outcome != auth.NotMine {
		t.Errorf("%+v, %v", verdict, err)
	}
	// An acceptance of nobody is for the host to refuse, which it does for every driver.
	if verdict, err := gate.Authenticate(t.Context(), &auth.Attempt{User: "nobody"}); err != nil || verdict.Identity != nil {
		t.Errorf("%+v, %v", verdict, err)
	}
}

func TestGuestsThatDoNotOpen(t *testing.T) {
	for mode, want := range map[string]string{"loop": "out of fuel", "trap": "trapped", "refuse": "not today"} {
		if _, err := openGate(t, `{"mode": "`+mode+`"}`); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q in it", mode, err, want)
		}
	}
}
