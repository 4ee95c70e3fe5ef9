//go:build integration

package commands

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestDeclareLostLetsAConsumerPassAMissingFileUntilItReturns(t *testing.T) {
	t.Parallel()
	options := server.Options{Dir: t.TempDir(), Config: `jetstream { store_dir: data }, http: "127.0.0.1:-1"`}
	s := server.Start(t, options)
	connect := func() nats.JetStreamContext {
		return succeeded(natsgo.Connect(t, s.URL(""), nats.NoReconnect()).JetStream(nats.MaxWait(server.Patience)))(t)
	}
	js := connect()
	succeeded(js.AddStream(&nats.StreamConfig{Name: "S", Retention: nats.InterestPolicy}))(t)
	succeeded(js.AddConsumer("S", &nats.ConsumerConfig{Durable: "c", AckPolicy: nats.AckExplicitPolicy}))(t)
	succeeded(js.Publish("S", []byte("precious")))(t)
	s.Stop()
	var segment string
	for _, path := range succeeded(filepath.Glob(s.Path("data/segments/*")))(t) {
		if bytes.Contains(succeeded(os.ReadFile(path))(t), []byte("precious")) {
			segment = path
		}
	}
	if err := os.Rename(segment, s.Path("away")); err != nil {
		t.Fatal(err)
	}

	s = server.Start(t, options)
	js = connect()
	s.WaitFor("Messages are unavailable")
	for place, text := range map[string]string{
		"stream info":   succeeded(js.StreamInfo("S"))(t).Config.Metadata["_trellis.unavailable"],
		"consumer info": succeeded(js.ConsumerInfo("S", "c"))(t).Config.Metadata["_trellis.unavailable"],
	} {
		if !strings.Contains(text, "trellis store declare-lost") {
			t.Errorf("%s says: %s", place, text)
		}
	}
	health := fmt.Sprintf("%q", web.Of(s, t).Request("GET", "/healthz").Body)
	if !strings.Contains(health, "trellis doctor --accept-loss '$G/S'") {
		t.Errorf("/healthz says: %s", health)
	}
	declare := func(args ...string) result {
		return run(t, append([]string{"store", "declare-lost", "-s", s.URL("")}, args...)...)
	}
	declare().expect(t, misused, "--stream")
	declare("--stream", "NONE").expect(t, fails, "stream not found")
	declare("--stream", "S").expect(t, fails, "messages 1 to 1 are unavailable", "use --yes")
	declare("--stream", "S", "--yes").expect(t, succeeds, "messages 1 to 1 are declared lost")
	s.WaitFor("Stream has resumed")
	declare("--stream", "S").expect(t, succeeds, "No message is unavailable")
	succeeded(js.Publish("S", []byte("later")))(t)
	sub := succeeded(js.PullSubscribe("", "c", nats.Bind("S", "c")))(t)
	expect := func(want string) {
		t.Helper()
		m := succeeded(sub.Fetch(1))(t)[0]
		if err := m.AckSync(); err != nil || string(m.Data) != want {
			t.Fatalf("got %q, want %q: %v", m.Data, want, err)
		}
	}
	expect("later")
	if err := os.Rename(s.Path("away"), segment); err != nil {
		t.Fatal(err)
	}
	expect("precious")
}
