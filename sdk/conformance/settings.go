package conformance

import (
	"testing"

	"github.com/trellismq/trellis/sdk/option"
)

// Value reads settings that a test writes as a JSON object. It ends the test
// when they are not one.
func Value(t testing.TB, text string) *option.Value {
	t.Helper()
	value, err := option.ParseJSON("", []byte(text))
	if err != nil || value.Kind != option.Map {
		t.Fatalf("settings are not a JSON object: %v: %s", err, text)
	}
	return value
}

// Settings reads settings that a test writes as a JSON object and checks them
// against the table. The error tells everything that is wrong with them.
func Settings(t testing.TB, table *option.Table, text string) (*option.Settings, error) {
	t.Helper()
	var report option.Report
	settings := table.Read(option.NewNode("config", option.Position{}, Value(t, text), &report))
	return settings, report.Err()
}
