//go:build integration

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// replay runs the commands of the first block that contains a text, and expects the output that the block shows. In
// that output, "..." stands for anything. Each command is repeated until its output matches.
func (g *guide) replay(text string) {
	g.t.Helper()
	for _, example := range strings.Split("\n"+g.block(text), "\n$ ")[1:] {
		command, shown, _ := strings.Cut(example, "\n")
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(shown)), `\.\.\.`, `.*`)
		form := regexp.MustCompile("^" + pattern + "$")
		poll.Until(g.t, func() error {
			output := g.run(command + " || true") // some examples show a refusal
			if !form.MatchString(strings.TrimSpace(output)) {
				return fmt.Errorf("%s prints\n%s\nand not\n%s", command, output, shown)
			}
			return nil
		})
	}
}

func TestGuideToDeclaredStreamsHoldsALowerMaxAgeUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	g := readGuide(t, "storage/declare.md")
	g.options.Config = g.block("object_stores")
	s := server.Start(t, g.options)
	g.replay("$ trellis declare status")
	s.Write("server.conf", strings.Replace(g.options.Config, "720h", "240h", 1))
	g.replay("$ trellis config reload")
	g.replay("$ trellis declare apply")
}

func TestGuideToScriptsRoutesOneOrderAndRejectsAnother(t *testing.T) {
	t.Parallel()
	g := readGuide(t, "transforms/scripts.md")
	err := os.WriteFile(filepath.Join(g.options.Dir, "enrich.ts"), []byte(g.block("ctx.kv(")), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	g.options.Config = "jetstream { store_dir: state }\n" + g.block("transforms:")
	s := server.Start(t, g.options)
	preparation, _, _ := strings.Cut(g.block("nats kv add"), "nats subscribe")
	g.run(preparation)
	nc := natsgo.Connect(t, s.URL(""))
	gold := natsgo.Subscribe(t, nc, "orders.gold")
	poll.Until(t, func() error { // the server's copy of the bucket follows a moment later
		g.replay("$ trellis pub")
		natsgo.Flush(t, nc)
		pending, _, err := gold.Pending()
		if pending == 0 {
			return fmt.Errorf("no order is gold; error: %v", err)
		}
		return nil
	})
}

func TestGuideToLeafNodesCallsAServiceOnTheHub(t *testing.T) {
	t.Parallel()
	hub, leaf, spoke := freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)
	g := readGuide(t, "clusters/leafnodes.md", "0.0.0.0:4222", hub, "127.0.0.1:4222", hub, "0.0.0.0:7422", leaf,
		"127.0.0.1:7422", leaf, "127.0.0.1:4223", spoke, "127.0.0.1:8222", freeport.Addr(t))
	server.Start(t, server.Options{Config: g.block("leafnodes { listen"), Listen: "none"})
	s := server.Start(t, server.Options{Config: g.block("remotes:"), Listen: "none"})
	s.WaitFor("Leafnode connection created")

	service := server.Command(t, "bash", "-c", "exec "+g.block("reply hello"))
	err := service.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = service.Process.Kill() // it may have ended already
		_ = service.Wait()         // it reports the kill
	})
	poll.Until(t, func() error {
		_, err := g.try(g.block("request hello"), "from the hub")
		return err
	})
}
