//go:build integration

package projects

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMinimalExampleRunsTheBuiltInDriversAsPlugins(t *testing.T) {
	testsize.BuildsProject(t)
	runtimes.LargeGuest(t)
	t.Parallel()
	dir := t.TempDir()
	modules := testsize.Pick([]string{"-wasm", "userpass,memory,mapping"}, nil)
	build := gotool.Command(append([]string{"run", "../../../examples/minimal", "-o", dir}, modules...)...)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	configuration, err := os.ReadFile(filepath.Join(dir, "minimal.conf"))
	if err != nil {
		t.Fatal(err)
	}
	patient := strings.NewReplacer( // a busy machine outlasts the default timeouts
		`.wasm"`, `.wasm", limits: { timeout: "5m" }`,
		`"./drivers"`, `"./drivers", start_timeout: "5m"`,
		"serves: userpass", `serves: userpass, timeout: "5m"`,
		"[token]", `[token], timeout: "5m"`,
		"authorization {", "authorization { timeout: 600",
	).Replace(string(configuration))
	s := server.Start(t, server.Options{Program: filepath.Join(dir, "core"), Dir: dir, Config: patient, Timeout: buildTime})
	if _, err := nats.Connect(s.URL("ann:wrong"), nats.Timeout(buildTime)); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("a wrong password: got %v, want %v", err, nats.ErrAuthorization)
	}
	natsgo.Connect(t, s.URL("open-sesame"), nats.Timeout(buildTime))
	nc := natsgo.Connect(t, s.URL("ann:correct-horse-battery-staple"), nats.Timeout(buildTime))
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(buildTime))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []jetstream.StreamConfig{
		{Name: "file"},
		{Name: "memory", Storage: jetstream.MemoryStorage},
		{Name: "sqlite", Metadata: map[string]string{"trellis.store": "archive"}},
	} {
		c.Subjects = []string{"orders." + c.Name}
		stream, err := js.CreateStream(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.Publish(t.Context(), "old."+c.Name, []byte("tea")); err != nil {
			t.Fatalf("%s: %v", c.Name, err)
		}
		if m, err := stream.GetMsg(t.Context(), 1); err != nil || string(m.Data) != "tea" {
			t.Errorf("%s has %v, %v", c.Name, m, err)
		}
	}
}
