//go:build !slim

package script

import (
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/test/kit/footprint"
)

//nolint:paralleltest // it measures the heap
func TestScriptsAreChargedWhatTheyUse(t *testing.T) {
	path := writeScript(t, `export default msg => ({ json: { ...msg.json(), card: "***" } })`)
	footprint.Check(t, "a mask with one instance", 4, func(a *budget.Account) (any, error) {
		o, err := tryOpenIn(budget.With(t.Context(), budget.Payer{Account: a}), t, path, "{}", "{}")
		if err == nil {
			expect(t, o.run(text("{}")), `payload={"card":"***"}`)
		}
		return o, err
	})
}
