//go:build integration

package scripts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

const page = "docs/guides/transforms/scripts.md"

func TestExampleEnrichesFromABucketAndThePublisher(t *testing.T) {
	t.Parallel()
	saved := "\ufeff" + strings.ReplaceAll(block(t, page, "ctx.kv("), "\n", "\r\n")
	s := start(t, server.Options{
		Dir: folder(t, "enrich.ts", saved),
		Config: "jetstream { store_dir: state }\nauthorization { users: [ { user: ann, password: a } ] }\n" +
			block(t, page, "transforms:"),
	})
	nc := natsgo.Connect(t, s.URL("ann:a"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	js, err := nc.JetStream(nats.MaxWait(server.Patience))
	must(t, err)
	bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "customers"})
	must(t, err)
	_, err = bucket.PutString("c1", "gold")
	must(t, err)

	gold := natsgo.Subscribe(t, nc, "orders.gold")
	poll.Until(t, func() error { // the server's copy of the bucket follows a moment later
		natsgo.Publish(t, nc, "orders.new", `{"customer":"c1","total":5}`)
		natsgo.Flush(t, nc)
		if pending, _, _ := gold.Pending(); pending == 0 {
			return errors.New("no order is gold")
		}
		return nil
	})
	natsgo.Expect(t, gold, "orders.gold", `{"by":"ann"}`)

	all := natsgo.Subscribe(t, nc, "orders.>")
	expectRejection(t, nc, `{"total":-1}`, "rejected by enrich: negative total")
	natsgo.Publish(t, nc, "orders.new", `{"customer":"c1","total":0}`)
	natsgo.Publish(t, nc, "orders.new", `{"total":5}`)
	natsgo.Expect(t, all, "orders.none", `{"by":"ann"}`)
}

func TestExampleValidatesWithZod(t *testing.T) {
	t.Parallel()
	modules, err := filepath.Abs("testdata/node_modules")
	must(t, err)
	if _, err := os.Stat(filepath.Join(modules, "zod")); err != nil {
		t.Skip("NOT TESTED: scripts with npm packages; run npm install in test/process/scripts/testdata")
	}
	dir := folder(t, "main.ts", block(t, page, `from "zod"`))
	must(t, os.Symlink(modules, filepath.Join(dir, "node_modules")))
	s := start(t, server.Options{Dir: dir, Config: pipeline})
	nc := natsgo.Connect(t, s.URL(""))
	sub := natsgo.Subscribe(t, nc, "orders.>")
	order := func(email, shop string) string { return fmt.Sprintf(`{"email":%q,"shop":%q,"total":1}`, email, shop) }
	expectRejection(t, nc, order("ann", "https://example.com"), "rejected by main: email: Invalid email address")
	expectRejection(t, nc, order("ann@example.com", "example"), "rejected by main: shop: Invalid URL")
	natsgo.Publish(t, nc, "orders.new", order("ann@example.com", "https://example.com"))
	natsgo.Expect(t, sub, "orders.new", order("ann@example.com", "https://example.com"))
}

func TestNewProjectPassesItsCasesUntilItIsBroken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var last []string
	for line := range strings.Lines(block(t, page, "plugin new")) {
		last = strings.Fields(line)[1:]
		if out, err := trellis(t, dir, last...); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	_, err := os.Stat(filepath.Join(dir, "tenant", "trellis.d.ts"))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "tenant", "tenant.ts"), []byte("export default () => null"), 0o644))
	if out, err := trellis(t, dir, last...); err == nil || !strings.Contains(out, "dropped, want replaced") {
		t.Errorf("got %v:\n%s", err, out)
	}
}
