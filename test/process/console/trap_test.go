//go:build integration

package console

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestOneTrapLeavesThePluginRunning(t *testing.T) {
	t.Parallel()
	module, err := filepath.Abs("../../../wasm/testdata/trapping.wasm")
	must(t, err)
	s := start(t, accounts("")+loginOn+fmt.Sprintf(
		`transforms: [{name: t, wasm: %q, on: publish, subjects: "in.>", config {mode: always}}]`, module))
	s.login("app").act("trace", object{"subject": "in.traced"}).ok(`"verdict":"failed"`)
	s.login("admin").get("transforms").ok(`"quarantined":0`, `"failed":0`)
	nc := s.client("app")
	nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	must(t, nc.Publish("in.real", []byte("x")))
	s.WaitFor("subject=in.real")
	for _, series := range []string{"pluginz_running", "config_last_reload_successful"} {
		if metrics := s.web.Get("/metrics").Body; !regexp.MustCompile(series + `\{.*\} 1\n`).MatchString(metrics) {
			t.Errorf("%s is not 1:\n%s", series, metrics)
		}
	}
}
