//go:build integration

package streamingdaemon

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestChannelsAreKeptInTheStoreDirectoryUnlessTheBlockAsksForMemory(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		config string
		isKept bool
	}{
		"with JetStream":    {"jetstream { store_dir: state }\nstreaming {}", true},
		"without JetStream": {"store_dir: state\nstreaming {}", true},
		"encrypted":         {"jetstream { store_dir: state }\nstreaming { encrypt: true, encryption_key: k }", true},
		"its own directory": {"streaming { dir: channels }", true},
		"memory":            {"jetstream { store_dir: state }\nstreaming { store: memory }", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			server.Start(t, server.Options{Dir: dir, Config: "jetstream { store_dir: state }"}).Stop()
			run := func() *server.Server {
				s := server.Start(t, server.Options{Dir: dir, Config: c.config})
				s.WaitFor("STREAM: " + ready)
				return s
			}
			first := run()
			publish(t, connect(t, first.URL(""), "test-cluster", "before"), "orders", 1, 2)
			first.Kill()
			after := connect(t, run().URL(""), "test-cluster", "after")
			if c.isKept {
				publish(t, after, "orders", 3, 3)
				subscribe(t, after, "orders", "").expect(1, 2, 3)
				return
			}
			in := subscribe(t, after, "orders", "")
			must(t, after.Publish("orders", []byte("1")))
			in.expect(1)
			publish(t, after, "orders", 2, 3)
			in.expect(2, 3)
		})
	}
}
