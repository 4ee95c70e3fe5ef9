package ratelimit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestATenantPaysForTheKeysInUseAndAShortageRejectsOnlyNewOnes(t *testing.T) {
	t.Parallel()
	var budgets budget.Table
	budgets.Server().SetLimit(3 << 20)
	budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Shared: true} })
	payer := budget.Payer{Account: budgets.Of("A")}
	ctx := budget.With(t.Context(), payer)
	settings, err := conformance.Settings(t, table, `{"per": "subject", "rate": 2, "interval": "1h"}`)
	if err == nil {
		err = Driver{}.Reserve(ctx, settings.Written(), payer.NewLease())
	}
	if err != nil {
		t.Fatal(err)
	}
	l, _ := Driver{}.Open(ctx, settings, new(conformance.Host))
	rejection := func(key int) string {
		var answer transform.Answer
		_ = l.Transform(ctx, &transform.Batch{Messages: []transform.Message{{Subject: fmt.Append(nil, key)}}}, &answer)
		result := answer.Result(0, 0)
		return string(result.Reason())
	}
	keys := 0
	for keys < 10_000 && rejection(keys) == "" {
		keys++
	}
	fresh, known := rejection(keys), rejection(0)
	if keys < 6000 || !strings.Contains(fresh, "budgets.server_memory") || known != "" {
		t.Errorf("after %d keys, a new one gets %q, and a known one %q", keys, fresh, known)
	}
	_ = l.Close(ctx)
	if left := budgets.Usage()["A"].Memory; left != 0 {
		t.Errorf("%d bytes stay charged", left)
	}
}
