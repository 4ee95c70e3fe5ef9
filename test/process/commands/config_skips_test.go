//go:build integration

package commands

import (
	"fmt"
	"strings"
	"testing"
)

// Both syntaxes read these members.
const (
	onOrders   = `on = "publish", subjects = "orders.>"`
	renameAway = onOrders + `, driver = "mapping", emit = ">", config = { mappings = { "orders.*" = "v2.$1" } }`
	hideAll    = `driver = "rule", config = { rules = [{ payload = "'x'" }] }, `
)

func checkPair(t *testing.T, name, first, second string) (refusal string) {
	t.Helper()
	text := fmt.Sprintf(`transforms = [{ name = "first", %s }, { name = "second", %s }]`, first, second)
	r := run(t, "config", "check", file(t, name, text))
	if r.stderr != "" { // in these tests, only a mask is ever skipped
		return r.expect(t, fails, "does not see those messages").stdout
	}
	return r.expect(t, succeeds).stderr
}

func TestRemediesForASkippedTransformWorkAsPrinted(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"c.conf", "c.toml"} {
		const onDeliver = hideAll + `on = "deliver", `
		tied := strings.Split(checkPair(t, name, renameAway, hideAll+onOrders), "`")
		later := strings.Split(checkPair(t, name, renameAway, onDeliver+`subjects = "orders.>"`), "`")
		if len(tied) != 5 || len(later) != 5 {
			t.Fatalf("want two remedies each, got %q and %q", tied, later)
		}
		remaining := checkPair(t, name, renameAway+", "+tied[1], hideAll+onOrders) +
			checkPair(t, name, renameAway, hideAll+onOrders+", "+tied[3]) +
			checkPair(t, name, renameAway, onDeliver+later[1]) +
			checkPair(t, name, renameAway, onDeliver+`subjects = "orders.>", `+later[3])
		if remaining != "" {
			t.Errorf("%s: %s", name, remaining)
		}
	}
}

func TestOnlyARenameThatCanSkipATransformIsNamed(t *testing.T) {
	t.Parallel()
	script := func(result string) string {
		return fmt.Sprintf("%s, script = %q", onOrders, file(t, "s.js", "export default () => ("+result+")"))
	}
	const narrow = hideAll + `on = "publish", subjects = "orders.new"`
	for pair, named := range map[[2]string]bool{
		{script(`{ subject: "orders.old" }`), narrow}:                      true,
		{script(`{ json: 1 }`), narrow}:                                    false,
		{hideAll + onOrders, narrow}:                                       false,
		{narrow, renameAway}:                                               false,
		{renameAway + `, except = "orders.new"`, narrow}:                   false,
		{renameAway + `, kinds = "MQTT"`, narrow + `, kinds = "STANDARD"`}: false,

		{renameAway, hideAll + `on = "publish", subjects = "*.new"`}: false,
	} {
		if warnings := checkPair(t, "c.toml", pair[0], pair[1]); named != (warnings != "") {
			t.Errorf("%s: got %q", pair, warnings)
		}
	}
}
