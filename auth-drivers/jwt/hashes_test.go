package jwt

import (
	"context"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

func TestAccountHashesAreReplacedInExportsImportsAndMappings(t *testing.T) {
	t.Parallel()
	r, exporter := newRealm(t), newKey(t, nkeys.CreateAccount).public
	r.claims.Exports.Add(&jwt.Export{Subject: "out.{{account-hash()}}", Type: jwt.Stream})
	r.claims.Imports.Add(&jwt.Import{
		Account: exporter, Type: jwt.Stream,
		Subject: "out.{{account-hash-import()}}", LocalSubject: "in.{{account-hash()}}",
	})
	r.claims.AddMapping("m.{{account-hash()}}", jwt.WeightedMapping{Subject: "n.{{account-hash()}}"})
	driver, _ := authtest.Open(t, Driver{}, r.settings())
	a, err := driver.Resolve(context.Background(), r.account.public)
	if err != nil {
		t.Fatal(err)
	}
	own := accounthash.Of(r.account.public)
	for _, pair := range [][2]string{
		{a.Exports[0].Subject, "out." + own},
		{a.Imports[0].Subject, "out." + accounthash.Of(exporter)}, {a.Imports[0].To, "in." + own},
		{a.Mappings[0].Source, "m." + own}, {a.Mappings[0].Destinations[0].Subject, "n." + own},
	} {
		if pair[0] != pair[1] {
			t.Errorf("got %q, want %q", pair[0], pair[1])
		}
	}
}

func TestAccountWithAHashFunctionInADenyListIsRefused(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	r.claims.DefaultPermissions.Sub.Deny.Add("a.{{account-hash()}}.>")
	driver, _ := authtest.Open(t, Driver{}, r.settings())
	_, err := driver.Resolve(context.Background(), r.account.public)
	if err == nil || !strings.Contains(err.Error(), "write the hash itself") {
		t.Errorf("got %v", err)
	}
}
