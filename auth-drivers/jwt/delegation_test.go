package jwt

import (
	"context"
	"errors"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/internal/inquiry"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/host"
)

// A driver that may not ask lets nobody in, and says whose business that is. Users that
// need nobody's word are let in all the same.
func TestDelegationWithoutGrant(t *testing.T) {
	r := newRealm(t)
	r.claims.Authorization.AuthUsers.Add(newKey(t, nkeys.CreateUser).public)
	a, _ := authtest.Open(t, Driver{}, r.settings())
	shown := r.shown(r.userJWT(r.account))
	verdict, err := a.Authenticate(context.Background(), &shown)
	if !errors.Is(err, host.ErrNotGranted) || verdict.Outcome == auth.Accept || verdict.Account != r.account.public {
		t.Errorf("%+v %v", verdict, err)
	}
	r.claims.Authorization.AuthUsers.Add(r.user.public)
	b, _ := authtest.Open(t, Driver{}, r.settings())
	if verdict, err = b.Authenticate(context.Background(), &shown); err != nil || verdict.Outcome != auth.Accept {
		t.Errorf("%+v %v", verdict, err)
	}
	described, err := b.Resolve(context.Background(), r.account.public)
	if err != nil || len(described.Reserved) != 1 || described.Reserved[0] != inquiry.Subject {
		t.Errorf("%+v %v", described, err)
	}
}

func TestReaches(t *testing.T) {
	for _, test := range []struct {
		allowed []string
		account string
		want    bool
	}{
		{nil, "HOME", true}, {nil, "A", false}, {[]string{"A"}, "A", true}, {[]string{"A"}, "B", false},
		{[]string{"*"}, "B", true}, {[]string{"A", "*"}, "B", false},
	} {
		home := jwt.NewAccountClaims("HOME")
		home.Authorization.AllowedAccounts = test.allowed
		d := newDelegation(home, nil, nil)
		if got := d.allowsAccount(test.account); got != test.want {
			t.Errorf("allowed %v, reaches %s: %v", test.allowed, test.account, got)
		}
	}
}

func TestIssuance(t *testing.T) {
	for _, i := range []issuance{{}, {issued: 1795292443}, {issued: 7, scope: "0a1b"}} {
		if got, ok := issuanceOf(&auth.Identity{Proof: i.String()}); !ok || got != i {
			t.Errorf("%v became %v %v", i, got, ok)
		}
	}
	for _, before := range []*auth.Identity{nil, {}, {Proof: "0a1b2c3d"}, {Proof: "issued at x"}} {
		if got, ok := issuanceOf(before); ok {
			t.Errorf("%+v is %v", before, got)
		}
	}
}
