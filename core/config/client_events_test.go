package config_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/syntax"
)

func readEvents(t *testing.T, text string) (*config.Options, error) {
	t.Helper()
	tree, err := conf.Parse("server.conf", []byte(text), os.LookupEnv, syntax.ReadFile)
	if err != nil {
		t.Fatal(err)
	}
	o, report := config.Read("server.conf", tree)
	return o, report.Err()
}

func TestTemplateGivesItsAccountsClientEvents(t *testing.T) {
	t.Parallel()
	o, err := readEvents(t, `account_templates { customers { match: "c-*", client_events: [connect, subscribe] } }`)
	if err != nil {
		t.Fatal(err)
	}
	a, err := o.AccountTemplate("c-1").Account("c-1")
	if err != nil || !slices.Equal(a.ClientEvents, []string{"connect", "subscribe"}) || o.ClientEvents != nil {
		t.Errorf("got %+v, %v", a, err)
	}
}

func TestUnknownClientEventIsRefused(t *testing.T) {
	t.Parallel()
	_, err := readEvents(t, "client_events: [connect, connected]")
	if err == nil || !strings.Contains(err.Error(), `unknown event "connected"; choose from connect, disconnect`) {
		t.Errorf("got %v", err)
	}
}
