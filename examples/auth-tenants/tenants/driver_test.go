//go:build integration

package tenants

import (
	"errors"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

const settings = `{"tenants": [{"name": "shop", "key": "shop-secret", "connections": 2, "offers": "orders.>"}, {"name": "bank", "key": "bank-secret", "takes": "shop"}]}`

func TestConformance(t *testing.T) {
	authtest.Run(t, authtest.Suite{
		Driver:   Driver{},
		Settings: settings,
		Invalid:  map[string]string{"no tenants": `{}`, "an unknown one": `{"tenants": [{"name": "a", "key": "k", "takes": "b"}]}`},
		Cases: []authtest.Case{
			{Name: "known", Attempt: auth.Attempt{User: "ann@shop", Password: "shop-secret"}, Outcome: auth.Accept},
			{Name: "another's key", Attempt: auth.Attempt{User: "ann@shop", Password: "bank-secret"}, Outcome: auth.Reject},
			{Name: "no such tenant", Attempt: auth.Attempt{User: "ann@mill", Password: "shop-secret"}, Outcome: auth.Reject},
			{Name: "of no tenant", Attempt: auth.Attempt{User: "ann", Password: "shop-secret"}, Outcome: auth.NotMine},
		},
	})
}

func TestResolve(t *testing.T) {
	a, _ := authtest.Open(t, Driver{}, settings)
	bank, err := a.Resolve(t.Context(), "bank")
	if err != nil || len(bank.Imports) != 1 || bank.Imports[0].Account != "shop" || bank.Imports[0].Subject != "orders.>" {
		t.Errorf("%+v, %v", bank, err)
	}
	if _, err := a.Resolve(t.Context(), "mill"); !errors.Is(err, auth.ErrUnknownAccount) {
		t.Errorf("an unknown one: %v", err)
	}
}
