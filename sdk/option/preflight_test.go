package option_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/option"
)

// readAsDriver reads a block as the server reads the settings of a driver.
func readAsDriver(t *testing.T, table *option.Table, text string) (*option.Settings, *option.Report) {
	tree, err := option.ParseJSON("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	report := new(option.Report)
	return table.Read(option.NewNode("config", tree.Pos, tree, report)), report
}

func TestUnknownOptionOfADriverListsTheValidOnes(t *testing.T) {
	t.Parallel()
	inner := option.NewTable(option.Text("ca_file"))
	table := option.NewTable(option.Text("url"), option.Text("old").Deprecated("use url"), option.Block("tls", inner))
	for text, want := range map[string]string{
		`{"colour": 1}`:          "unknown field \"colour\"\n  Valid options: url, tls\n",
		`{"uri": 1}`:             "did you mean \"url\"?\n  Valid options: url, tls\n",
		`{"tls": {"colour": 1}}`: "\n  Valid options: ca_file\n",
	} {
		if _, report := readAsDriver(t, table, text); !strings.HasSuffix(report.String(), want) {
			t.Errorf("%s: got %q, want %q", text, report, want)
		}
	}
}

func TestPreflightRunsOnlyWhenAskedFor(t *testing.T) {
	t.Parallel()
	refusal := errors.New("no such file")
	settings, report := readAsDriver(t, option.NewTable().Preflight(func(*option.Settings) error { return refusal }), `{}`)
	if err := settings.Preflight(); !report.Clean() || err != refusal {
		t.Errorf("reading gives %q, and the preflight %v", report, err)
	}
}

func TestPanicInADriversCheckIsAnErrorWithoutItsSecret(t *testing.T) {
	t.Parallel()
	const secret = "open sesame"
	key := func() *option.Of[string] { return option.Text("key").Secret() }
	for name, table := range map[string]*option.Table{
		"parser":    option.NewTable(option.Custom("key", option.TypeText, func(*option.Node) string { panic(secret) }).Secret()),
		"option":    option.NewTable(key().Check(func(*option.Node, string) { panic(secret) })),
		"table":     option.NewTable(key()).Check(func(*option.Node, *option.Settings) { panic(secret) }),
		"preflight": option.NewTable(key()).Preflight(func(*option.Settings) error { panic(secret) }),
	} {
		settings, report := readAsDriver(t, table, `{"key": "`+secret+`"}`)
		err := errors.Join(report.Err(), settings.Preflight())
		if err == nil || !strings.Contains(err.Error(), "has panicked") || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
