//go:build integration

package interop

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestNodeStreamingClientResumesADurable(t *testing.T) {
	if os.Getenv(enable) == "" {
		t.Skipf("set %s=1 to install node-nats-streaming and run it", enable)
	}
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("NOT TESTED: npm is missing")
	}
	t.Parallel()
	c := client{folder: "node-streaming"}
	c.run(t, []string{"npm", "install", "--no-fund", "--no-audit", "--no-package-lock"})
	o := server.Options{Dir: t.TempDir(), Config: "streaming { store: file, dir: data }"}
	for _, round := range []struct {
		publish []string
		want    string
	}{
		{[]string{"first", "skipped", "last"}, "1 first false\n2 skipped false\n3 last false\n"},
		{[]string{"next", "last"}, "2 skipped true\n4 next false\n5 last false\n"},
	} {
		broker := server.Start(t, o)
		ctx, cancel := context.WithTimeout(t.Context(), runTime)
		cmd := exec.CommandContext(ctx, "node", append([]string{"durable.mjs"}, round.publish...)...)
		cmd.Dir, cmd.Env, cmd.Stderr = c.folder, append(os.Environ(), "NATS_URL="+broker.URL("")), os.Stderr
		out, err := cmd.Output()
		cancel()
		if err != nil || string(out) != round.want {
			t.Fatalf("got %q, %v; want %q", out, err, round.want)
		}
		broker.Kill()
	}
}
