package main

import (
	"errors"
	"os"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/examples/internal/program"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) { os.Exit(server.Main(m)) }

// What docs/plugins/processes.md says is done as it says.
func TestBadgesAsPlugin(t *testing.T) {
	testsize.ExtendedOnly(t)
	top := program.Build(t, "bin/badge", "./examples/auth-badge/plugin")
	s := server.Start(t, server.Options{Dir: top, Args: []string{"-c", "examples/auth-badge/plugin.conf"}})
	natsgo.Flush(t, natsgo.Connect(t, s.URL("carol:1234-5678")))
	if nc, err := nats.Connect(s.URL("carol:wrong")); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("a wrong number: %v", err)
		if err == nil {
			nc.Close()
		}
	}
}
