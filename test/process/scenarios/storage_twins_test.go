//go:build integration

package scenarios

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// A backup brings back a stream whose name was given to another meanwhile. It is told, and kept as it is.
func TestRestoredStreamWithTakenName(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	start := func() (*server.Server, jetstream.JetStream) {
		s := server.Start(t, server.Options{Dir: dir, File: "server.conf", Config: "store_dir: state, jetstream: enabled\n"})
		js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
		must(js, err)
		return s, js
	}
	s, js := start()
	must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Description: "old"}))
	s.Stop()
	trellis(t, dir, "store", "backup", "-c", "server.conf", "--out", "backup")

	s, js = start()
	must(nil, js.DeleteStream(ctx, "S"))
	must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))
	s.Stop()
	trellis(t, dir, "store", "restore", "-c", "server.conf", "--from", "backup")

	s, js = start()
	must(js.Publish(ctx, "S", nil))
	must(nil, js.DeleteStream(ctx, "S"))
	s.Stop()

	_, js = start()
	stream, err := js.Stream(ctx, "S")
	must(stream, err)
	if info := stream.CachedInfo(); info.Config.Description != "old" || info.State.Msgs != 0 {
		t.Fatalf("the stream %q has %d messages, want the old one with none", info.Config.Description, info.State.Msgs)
	}
	s.WaitForAt("ERR", "a newer one has its name")
}
