//go:build integration

package commands

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestStartSaysThatTheOnlyStoreIsTheDefault(t *testing.T) {
	t.Parallel()
	const config = `jetstream { store_dir: data }, storage { lite { driver: sqlite, file: lite.db }, %s }`
	const note = "is also the default store"
	s := server.Start(t, server.Options{Config: fmt.Sprintf(config, "")})
	if n := strings.Count(s.Stderr(), `Store "lite" `+note); n != 1 {
		t.Fatalf("%d notes in the log:\n%s", n, s.Stderr())
	}
	remedy := quoted(t, s.WaitFor(note).Text, "default")[0]

	s = server.Start(t, server.Options{Config: fmt.Sprintf(config, remedy)})
	js, err := natsgo.Connect(t, s.URL("")).JetStream()
	if err != nil {
		t.Fatal(err)
	}
	succeeded(js.AddStream(&nats.StreamConfig{Name: "S"}))(t)
	s.WaitFor("Storage opened store=default")
	for _, quiet := range []*server.Server{
		s,
		server.Start(t, server.Options{Config: fmt.Sprintf(config, "default: lite")}),
		server.Start(t, server.Options{Config: "jetstream { store_dir: data }"}),
	} {
		if strings.Contains(quiet.Stderr(), note) {
			t.Errorf("the log is:\n%s", quiet.Stderr())
		}
	}
}
