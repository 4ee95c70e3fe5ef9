//go:build integration

package interop

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// What the tool does with streams, buckets and objects. It is skipped where the tool is not installed.
func TestStreamsByTool(t *testing.T) {
	tool, err := exec.LookPath("nats")
	if err != nil {
		t.Skip("NOT TESTED: nats is missing")
	}
	broker := server.Start(t, server.Options{Config: "jetstream { store_dir: data }"})
	dir := t.TempDir()
	run := func(t *testing.T, args, want string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), tool, append([]string{"--server", broker.URL("")}, strings.Fields(strings.ReplaceAll(args, "DIR", dir))...)...)
		command.Dir = dir
		if out, err := command.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("nats %s: %v, without %q\n%s", args, err, want, out)
		}
	}
	steps := func(t *testing.T, all [][2]string) {
		t.Helper()
		for _, step := range all {
			run(t, step[0], step[1])
		}
	}
	steps(t, [][2]string{
		{"account info", "JetStream Account Information"},
		{"stream add S --subjects s.* --defaults", "Stream S was created"},
		{"pub s.a message{{Count}} --count 500 --jetstream", "done! [500"},
		{"stream info S", "Messages: 500"},
		{"stream subjects S", "s.a"},
		{"stream get S 7", "message7"},
		{"stream rmm S 7 -f", ""},
		{"stream edit S --max-msgs 100 -f", "Maximum Messages: 100"},
		{"stream state S", "Messages: 100"},
		{"stream ls", "100"},
		{"stream report", "File"},
		{"stream purge S --keep 50 -f", "Messages: 50"},
		{"stream copy S T --subjects t", "Stream T was created"},
	})
	t.Run("spec 05 #77 nats CLI backs up and restores a stream", func(t *testing.T) {
		steps(t, [][2]string{
			{"consumer add S C --pull --ack explicit --defaults", "C"},
			{"consumer next S C --count 3", "message453"},
			{"stream backup S " + filepath.Join("DIR", "copy") + " --check", "Received"},
			{"stream rm S -f", ""},
			{"stream restore " + filepath.Join("DIR", "copy"), "Restored stream \"S\""},
			{"stream info S", "Messages: 50"},
			{"consumer info S C", "Last Delivered Message: Consumer sequence: 3 Stream sequence: 453"},
		})
	})
	t.Run("buckets and objects", func(t *testing.T) {
		steps(t, [][2]string{
			{"kv add b --history 5", "Information for Key-Value Store Bucket b"}, {"kv put b k v1", "v1"}, {"kv update b k v2 1", "v2"}, {"kv get b k", "v2"},
			{"kv history b k", "v1"}, {"kv del b k -f", ""}, {"kv purge b k -f", ""}, {"kv ls", "b"}, {"kv compact b -f", ""}, {"kv rm b -f", ""},
			{"object add o", "Information for Object Store Bucket o"}, {"object put o " + tool + " --name nats --no-progress", "Size:"}, {"object info o nats", "SHA-256"},
			{"object get o nats --output DIR/nats --no-progress", "Wrote"}, {"object del o nats -f", ""}, {"object rm o -f", ""},
		})
	})
}
