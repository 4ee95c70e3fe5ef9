//go:build integration

package slips

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

func (s *site) connect(l login) *nats.Conn {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	return natsgo.Connect(s.t, s.server.URL(), nats.UserInfo(l.user, l.password), quiet)
}

func TestOnlyTheRequesterGetsTheSettingsOfADeployment(t *testing.T) {
	t.Parallel()
	s := startSite(t, `jetstream { store_dir: "@dir/data" }, deployments { accounts: [APP] }
		accounts { APP {
			default_permissions { publish { deny: "$SYS.REQ.PLUGIN.>" }, subscribe { deny: "$SYS.REQ.PLUGIN.>" } }
			users: [{ user: ci, password: p, permissions { publish: "$SYS.REQ.PLUGIN.>" } }, { user: app, password: p }]
		} }`, "mask.js", "export default () => {}")
	app := s.connect(login{"app", "p"})
	everything := natsgo.Subscribe(t, app, ">")
	must(t, app.Flush())
	script, err := bundler.Build(filepath.Join(s.dir, "mask.js"))
	must(t, err)
	result, err := client.New(s.connect(login{"ci", "p"})).Deploy(t.Context(), api.DeployRequest{
		Name: "mask", Kind: api.Script, Options: api.Options{
			"on": json.RawMessage(`"publish"`), "subjects": json.RawMessage(`"orders"`),
			"config": json.RawMessage(`{"pepper":"` + secret + `"}`),
		},
	}, script)
	must(t, err)
	if !strings.Contains(string(result.Current.Options["config"]), secret) {
		t.Errorf("the requester got %s", result.Current.Options)
	}
	must(t, app.Publish("end", nil))
	for subject := ""; subject != "end"; {
		m, err := everything.NextMsg(natsgo.Patience)
		must(t, err)
		subject = m.Subject
		if strings.Contains(string(m.Data), secret) {
			t.Fatalf("another user got on %s: %s", subject, m.Data)
		}
	}
}

func TestSumOfAScriptCoversItsImports(t *testing.T) {
	t.Parallel()
	const script = `import { text } from "./helper.js"; export default () => ({ text })`
	const helper = `export const text = "a"`
	s := newSite(t, natsSyntax)
	s.write("main.js", script)
	s.write("helper.js", helper)
	pin := func(sum string) {
		s.writeMain(`transforms: [{ name: a, on: publish, subjects: a, script: "@dir/main.js",
			sha256: "` + sum + `" }]`)
	}
	pin(fmt.Sprintf("%x", sha256.Sum256([]byte(script))))
	printed := regexp.MustCompile(`have the sha256 (\w+)`).FindStringSubmatch(fmt.Sprint(s.start()))
	if printed == nil {
		t.Fatal("the sum of the script alone is not refused with the right one")
	}
	pin(printed[1])
	must(t, s.start())
	s.server.Shutdown()
	s.write("helper.js", helper+` + "b"`)
	if err := s.start(); err == nil || !strings.Contains(err.Error(), "checksum mismatch") {
		t.Errorf("with a changed import: %v", err)
	}
}

const blockScript = `export default (m, ctx) => ctx.kv("blocked").get(m.text()) ? ctx.reject("blocked") : undefined`

func TestBlockListIsEmptyWhereNoServerCanHaveIt(t *testing.T) {
	t.Parallel()
	s := startSite(t, `cluster { name: c }, leafnodes { listen: "@leafnodes" }
		transforms: [{ name: block, on: publish, subjects: orders, script: "@dir/block.js", grants { kv: blocked } }]`,
		"block.js", blockScript)
	nc := s.connect(login{})
	orders := natsgo.Subscribe(t, nc, "orders")
	must(t, nc.Publish("orders", []byte("any")))
	_, err := orders.NextMsg(natsgo.Patience)
	must(t, err)
}

func TestBlockListOfAHubThatIsAwayPassesNothing(t *testing.T) {
	t.Parallel()
	for name, own := range map[string]string{
		"without JetStream": `default_js_domain { A: "" }`,
		"with a domain":     `jetstream { store_dir: "@dir/data", domain: leaf }, default_js_domain { A: hub }`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const account = "accounts { A { users: [{ user: ann, password: s3cret }], %s } }\n"
			hub := newSite(t, natsSyntax)
			hub.writeMain(fmt.Sprintf(account, "jetstream: on") +
				`server_name: hub, jetstream { store_dir: "@dir/data", domain: hub }
				leafnodes { listen: "@leafnodes" }`)
			leaf := startSite(t, fmt.Sprintf(account, "")+own+`
				server_name: leaf
				leafnodes { reconnect: "50ms"
					remotes: [{ url: "nats://ann:s3cret@`+hub.ports["leafnodes"]+`", account: A }] }
				transforms: [{ name: block, on: publish, subjects: orders
					script: "@dir/block.js", grants { kv: blocked } }]`,
				"block.js", blockScript)
			nc := leaf.connect(ann)
			orders := natsgo.Subscribe(t, nc, "orders")
			must(t, nc.Publish("orders", []byte("bad")))
			must(t, nc.Flush())

			must(t, hub.start())
			js, err := hub.connect(ann).JetStream()
			must(t, err)
			blocked, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "blocked"})
			must(t, err)
			_, err = blocked.PutString("bad", "yes")
			must(t, err)
			poll.Until(t, func() error {
				must(t, nc.Publish("orders", []byte("good")))
				must(t, nc.Flush())
				if waiting, _, _ := orders.Pending(); waiting == 0 {
					return fmt.Errorf("no order has passed")
				}
				return nil
			})
			if m, err := orders.NextMsg(natsgo.Patience); err != nil || string(m.Data) != "good" {
				t.Errorf("the first order is %v, %v", m, err)
			}
		})
	}
}
