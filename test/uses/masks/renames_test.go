//go:build integration

package masks

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// These renames do not show before a message comes, so the server cannot refuse the configuration.

// expectRefusedPublish checks that a message reaches no subscriber, and that its publisher learns why.
func expectRefusedPublish(t *testing.T, s *testcluster.Server, user, subject, reason string) {
	t.Helper()
	refusals := make(chan error, 1)
	report := func(_ *nats.Conn, _ *nats.Subscription, err error) { refusals <- err }
	nc := s.Connect(nats.UserInfo(user, password), nats.ErrorHandler(report))
	all := natsgo.Subscribe(t, nc, ">")
	natsgo.Publish(t, nc, subject, "4111")
	natsgo.Publish(t, nc, "end", "")
	natsgo.Expect(t, all, "end", "")
	expectRefusal(t, natsgo.Await(t, "the refusal", refusals), reason)
}

func TestMappingThatNoCheckKnowsTakesNoMessagePastAMask(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "ingest", "deliver"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			s := reserve(t, tenants(t))
			s.Start()
			options := fmt.Sprintf(`%s, "on": %q`, orders, hook)
			check(t, deployRule(t, s, "A", "mask", maskRule, options))
			s.Stop()
			s.Settings.Config = strings.Replace(s.Settings.Config, "A { users", "A { "+mapped+"users", 1)
			s.Settings.Config = strings.Replace(s.Settings.Config, "B { users", "B { "+mapped+"users", 1)
			s.Start()
			expectRefusedPublish(t, s, "A", "orders.new", `such as "v2.orders.new"`)

			other := s.Connect(nats.UserInfo("B", password))
			renamed := natsgo.Subscribe(t, other, "v2.>")
			natsgo.Publish(t, other, "orders.new", "4111")
			natsgo.Expect(t, renamed, "v2.orders.new", "4111")

			check(t, deployRule(t, s, "A", "mask", maskRule, options+`, "except": "v2.>"`))
			nc := s.Connect(nats.UserInfo("A", password))
			renamed = natsgo.Subscribe(t, nc, "v2.>")
			natsgo.Publish(t, nc, "orders.new", "4111")
			natsgo.Expect(t, renamed, "v2.orders.new", "4111")
		})
	}
}

// scriptOf returns the option for a script with some code.
func scriptOf(t *testing.T, code string) string {
	path := filepath.Join(t.TempDir(), "script.js")
	check(t, os.WriteFile(path, []byte(code), 0o600))
	return fmt.Sprintf("script: %q", path)
}

func TestScriptThatShowsNoRenameTakesNoMessagePastAMask(t *testing.T) {
	t.Parallel()
	const code = `export default m => JSON.parse(m.text() == "4111" ? '{"sub' + 'ject": "open.new"}' : '{"data": "a"}')`
	s := reserve(t, "authorization { user: ann, password: pw, timeout: 30 }\n"+chain(
		fmt.Sprintf(`{name: move, %s, on: publish, subjects: "*.new"}`, scriptOf(t, code)),
		onOrders("mask", "publish", masking),
	))
	s.Start()
	expectRefusedPublish(t, s, ann, "orders.new", "give the script the option emit")

	nc := s.Connect(nats.UserInfo(ann, password))
	all := natsgo.Subscribe(t, nc, ">")
	natsgo.Publish(t, nc, "orders.new", "other")
	natsgo.Expect(t, all, "orders.new", "****")
}
