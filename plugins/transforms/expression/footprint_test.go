//go:build !slim

package expression_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/test/kit/footprint"
)

//nolint:paralleltest // it measures the heap
func TestFiltersAreChargedWhatTheyUse(t *testing.T) {
	for _, source := range []string{
		`true`, `json.total > 100`, `json.region == "eu" && json.customer == 1234`,
		`has(header.Priority) && tokens[1] in ["eu", "us", "asia"] || subject.startsWith("orders.urgent")`,
		`json.items.exists(item, item.price * item.count > 100.0)`,
		`subject.matches("^orders[.](eu|us)[.][0-9]+$")`, `json.id.matches("^[0-9a-f]{32}$")`,
		`json.text.matches("(?i)error|timeout|connection refused")`,
		`json.id in [` + strings.Repeat(`"3f2b8c1e-customer", `, 40) + `""]`,
		strings.Repeat(`json.a.b == 1 || `, 30) + `false`,
	} {
		footprint.Check(t, source, 30, func(a *budget.Account) (any, error) {
			return expression.CompileConditionWithin(source, a.NewLease())
		})
	}
}
