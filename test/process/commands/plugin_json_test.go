//go:build integration

package commands

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestPluginTestPrintsOneJSONDocumentForEveryOutcome(t *testing.T) {
	t.Parallel()
	const message = `"message": {"subject": "a"}, "becomes": [{"subject": "ACME.a"}]`
	for _, c := range []struct {
		cases  string
		code   int
		result string // of the case, or empty if no test runs
	}{
		{`{"settings": {"tenant": "acme"}, "cases": [{"name": "mine", ` + message + `}]}`, succeeds, "pass"},
		{`{"settings": {"tenant": "other"}, "cases": [{"name": "mine", ` + message + `}]}`, fails, "fail"},
		{`{"setings": {}}`, fails, ""},
	} {
		r := run(t, "plugin", "test", "--json", "--plugin", "../../../examples/guests/tenant/rust/tenant.wasm",
			"--cases", file(t, "cases.json", c.cases)).expect(t, c.code)
		var document struct {
			Passed bool
			Error  string
			Tests  []struct{ Name, Result, Output string }
		}
		if err := json.Unmarshal([]byte(r.stdout), &document); err != nil {
			t.Fatalf("%v: %s", err, r.stdout)
		}
		var result, output string
		for _, test := range document.Tests {
			if strings.Contains(test.Name, "mine") && result == "" {
				result, output = test.Result, test.Output
			}
		}
		if document.Passed != (c.code == succeeds) || result != c.result || (document.Error != "") != (result == "") ||
			result == "fail" && !strings.Contains(output, "OTHER.a") {
			t.Errorf("%s gives %s", c.cases, r.stdout)
		}
	}
}

func TestPluginTestSaysWhyNothingCouldBeTested(t *testing.T) {
	t.Parallel()
	cases := file(t, "cases.json", `{"settings": {"tenant": "acme"}}`)
	run(t, "plugin", "test", "--json", "--plugin", "../../../examples/guests/tenant/c/tenant.wasm", "--cases", cases,
		"--run", "nothing").expect(t, succeeds, `"not_tested":[{`, "no test matches")
	run(t, "plugin", "test", "--json", "--message", "a b", "absent.wasm").expect(t, fails, `"error":`)
}

func TestInspectShowsABuiltInDriver(t *testing.T) {
	t.Parallel()
	run(t, "plugin", "inspect", "postgres").expect(t, succeeds, "built-in driver", "dsn_file")
	run(t, "plugin", "inspect", "storage/tiered").expect(t, succeeds, "objects.bucket")
	run(t, "plugin", "inspect", "--json", "ldap").expect(t, succeeds, `"name": "bind_dn"`)
	run(t, "plugin", "inspect", "postgresql").expect(t, fails, `did you mean "postgres"`)
}

func TestUnknownSettingOfEveryDriverListsItsOptions(t *testing.T) {
	t.Parallel()
	c := newConfigChecker(t)
	for _, b := range c.outermostBlocks() {
		isDriver := strings.Contains(b.template, "driver: ") && !strings.Contains(b.template, "driver: memory")
		_, list, _ := strings.Cut(c.check(b.with("zzzz: 1")), "Valid options: ")
		for _, o := range b.table.Options() {
			if isDriver && o.Deprecated == "" && !strings.Contains(list, o.Name) {
				t.Errorf("%s does not list %s: %s", b.template, o.Name, list)
			}
		}
	}
}
