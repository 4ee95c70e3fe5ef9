package conformance

import (
	"testing"

	"github.com/trellismq/trellis/sdk/option"
)

// Value parses settings that are written as a JSON object. It fails the test if the text is anything else.
func Value(t testing.TB, text string) *option.Value {
	t.Helper()
	value, err := option.ParseJSON("", []byte(text))
	if err != nil || value.Kind != option.Map {
		t.Fatalf("settings are not a JSON object: %v: %s", err, text)
	}
	return value
}

// Settings parses settings that are written as a JSON object, and validates them against the table. The error lists all
// problems.
func Settings(t testing.TB, table *option.Table, text string) (*option.Settings, error) {
	t.Helper()
	var report option.Report
	settings := table.Read(option.NewNode("config", option.Position{}, Value(t, text), &report))
	return settings, report.Err()
}
