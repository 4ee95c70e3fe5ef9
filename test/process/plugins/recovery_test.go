//go:build integration

package plugins

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// fragile keeps all messages but two: one ends its process, and one is never answered.
type fragile struct{}

const endless = "endless"

// serveFragile is a plugin that cannot run while a file exists.
func serveFragile(file string) {
	exitIfDown := func() {
		if _, err := os.Stat(file); err == nil {
			os.Exit(4)
		}
	}
	exitIfDown()
	go func() {
		for range time.Tick(20 * time.Millisecond) {
			exitIfDown()
		}
	}()
	plugin.Serve(plugin.Drivers{Transform: fragile{}})
}

func (fragile) Describe() transform.Description {
	return transform.Description{
		Name: "fragile", Hooks: transform.OnPublish | transform.OnIngest, Reads: transform.Payload,
		Options: option.NewTable(),
	}
}

func (f fragile) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return f, nil
}

func (fragile) Close(context.Context) error { return nil }

func (fragile) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		for string(m.Payload) == endless {
			time.Sleep(time.Hour)
		}
		if string(m.Payload) == deadly {
			os.Exit(3)
		}
		answer.Keep()
	}
	return nil
}

func fragileOn(t *testing.T, hook, downFile string) string {
	return fmt.Sprintf(`transforms: [ { name: fragile, process: %q, args: [fragile, %q], on: %s, subjects: "in.>" } ]
`, program(t), downFile, hook)
}

// rejection returns the reason for which a request is rejected, or "" if it is not.
func rejection(t *testing.T, nc *nats.Conn, payload string) string {
	t.Helper()
	m, err := nc.Request("in.x", []byte(payload), 2*server.Patience)
	if err != nil {
		return ""
	}
	_, reason, _ := strings.Cut(m.Header.Get("Description"), ": ")
	return reason
}

func TestEndlessLoopRestartsThePluginAndSparesOtherMessages(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: fragileOn(t, "publish", "down"), Args: web.AnyPort})
	sub := natsgo.Subscribe(t, natsgo.Connect(t, s.URL("")), "in.>")
	// One write makes one batch. A later batch would wait for the restart only as long as the transform's timeout.
	publisher := wire.Ready(t, s.Addr())
	publisher.Send(wire.Pub("in.x", "before") + wire.Pub("in.x", endless) + wire.Pub("in.x", "after"))
	natsgo.Expect(t, sub, "in.x", "before")
	natsgo.Expect(t, sub, "in.x", "after")
	publisher.ExpectErr(`Permissions Violation for Publish to "in.x": rejected by fragile: timeout`)
	s.WaitFor("the plugin is stuck in a message")
	s.WaitFor("Plugin recovered")
	if metrics := web.Of(s, t).Get("/metrics").Body; !containsLine(metrics, "gnatsd_transformz_quarantined", " 1") {
		t.Errorf("not exactly one message is quarantined:\n%s", metrics)
	}
}

func containsLine(text, prefix, suffix string) bool {
	for line := range strings.SplitSeq(text, "\n") {
		if strings.HasPrefix(line, prefix) && strings.HasSuffix(line, suffix) {
			return true
		}
	}
	return false
}

func TestPublisherLearnsThatAProcessIsMissing(t *testing.T) {
	t.Parallel()
	down := filepath.Join(t.TempDir(), "down")
	s := server.Start(t, server.Options{Config: fragileOn(t, "publish", down)})
	nc := natsgo.Connect(t, s.URL(""))
	if reason := rejection(t, nc, deadly); reason != "process exited" && reason != "plugin is not running" {
		t.Errorf("a deadly message is rejected for %q", reason)
	}
	must(t, os.WriteFile(down, nil, 0o600))
	s.WaitFor("exit status 4")
	if reason := rejection(t, nc, "x"); reason != "plugin is not running" {
		t.Errorf("without the process, a message is rejected for %q", reason)
	}
}

func TestDefaultFuelGrowsWithTheMessageAndFailuresNameTheirCause(t *testing.T) {
	t.Parallel()
	const large = 64 << 10
	for limits, cases := range map[string]map[string]string{
		"": {
			strings.Repeat("x", large): "", strings.Repeat("x", 8*large): "",
			"L": "out of fuel", strings.Repeat("L", large): "out of fuel", "T": "trap",
		},
		"limits: { fuel: 10000000 }": {"x": "", strings.Repeat("x", large): "out of fuel"},
	} {
		s := server.Start(t, server.Options{Config: fmt.Sprintf(
			"transforms: [ { name: costly, %s, on: publish, subjects: \"in.>\"\n%s } ]",
			wasmRuntime(t, "wasm/testdata/costly.wasm"), limits)})
		nc := natsgo.Connect(t, s.URL(""))
		_, err := nc.Subscribe("in.x", func(m *nats.Msg) {
			if err := m.RespondMsg(&nats.Msg{Header: nats.Header{"Description": {"passed: none"}}}); err != nil {
				t.Error(err)
			}
		})
		must(t, err)
		for payload, want := range cases {
			if want == "" {
				want = "none"
			}
			if got := rejection(t, nc, payload); got != want {
				t.Errorf("%q: %d bytes of %c are rejected for %q, want %q", limits, len(payload), payload[0], got, want)
			}
		}
	}
}

func TestLeaderWithoutItsIngestTransformHandsOver(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	names := []string{"a", "b", "c"}
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	health := make(map[string]string)
	var cluster []*server.Server
	for i, name := range names {
		health[name] = freeport.Addr(t)
		config := fragileOn(t, "ingest", filepath.Join(dir, name+".down")) + fmt.Sprintf(`
			server_name: %s, http: %q, jetstream { store_dir: data }
			cluster { name: C, listen: %q, routes: ["nats://%s"] }`,
			name, health[name], routes[i], strings.Join(routes, `", "nats://`))
		cluster = append(cluster, server.Start(t, server.Options{Config: config}))
	}
	awaitHealth := func(name string, status int, text string) {
		t.Helper()
		poll.Until(t, func() error {
			response, err := http.Get("http://" + health[name] + "/healthz")
			if err != nil {
				return err
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			if response.StatusCode != status || !strings.Contains(string(body), text) {
				return fmt.Errorf("%s: %s %s", name, response.Status, body)
			}
			return err
		})
	}
	js, err := natsgo.Connect(t, cluster[0].URL("")).JetStream()
	must(t, err)
	var info *nats.StreamInfo
	poll.Until(t, func() (err error) {
		info, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"in.>"}, Replicas: 3})
		return err
	})
	first, working := info.Cluster.Leader, ""
	for _, name := range names {
		if name != first && working == "" {
			working = name
		}
	}
	for _, name := range names {
		if name != working {
			write(t, dir, name+".down", "")
		}
	}
	poll.Until(t, func() error {
		_, err := js.Publish("in.x", nil)
		if info, _ := js.StreamInfo("S"); err == nil && (info == nil || info.Cluster.Leader != working) {
			err = fmt.Errorf("%s does not lead", working)
		}
		return err
	})
	awaitHealth(first, http.StatusOK, "ok")

	transfers := func() (n int) {
		for _, s := range cluster {
			n += strings.Count(s.Stderr(), "Transferring the leadership")
		}
		return n
	}
	before := transfers()
	write(t, dir, working+".down", "")
	awaitHealth(working, http.StatusServiceUnavailable, "cannot store messages: transform fragile")
	for range 3 { // each waits for the transform's timeout, which outlasts the grace period of a hand-over
		if _, err := js.Publish("in.x", nil, nats.AckWait(server.Patience)); err == nil {
			t.Error("a message is stored without its transform")
		}
	}
	if n := transfers() - before; n != 0 {
		t.Errorf("%d transfers although no replica has the transform", n)
	}
}
