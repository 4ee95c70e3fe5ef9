//go:build integration

package plugins

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// veto rejects every message, like wasm/testdata/veto.wasm.
type veto struct{}

func (veto) Describe() transform.Description {
	hooks := transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver | transform.OnIngest
	return transform.Description{Name: "veto", Hooks: hooks, Options: option.NewTable()}
}

func (v veto) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return v, nil
}

func (veto) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for range batch.Messages {
		answer.Reject("not\nhere")
	}
	return nil
}

func (veto) Close(context.Context) error { return nil }

func wasmRuntime(t *testing.T, fromRoot string) string {
	t.Helper()
	path, err := filepath.Abs("../../../" + fromRoot)
	must(t, err)
	return fmt.Sprintf("wasm: %q", path)
}

func TestRefusedLoginLogsItsDetailWithoutDebug(t *testing.T) {
	t.Parallel()
	for detail, config := range map[string]string{
		"wrong password": `authorization { users: [ { user: carol, password: right } ] }`,
		"wrong badge number": fmt.Sprintf(`accounts { BADGE {} }
			auth: [ { process: %q, args: [badge], config: { file: "badges.txt" } } ]`, program(t)),
		"wrong phrase": fmt.Sprintf(`auth: [ { %s, config: { phrase: "open sesame" } } ]`,
			wasmRuntime(t, "test/compat/corpus/version1/auth-c.wasm")),
	} {
		t.Run(detail, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			write(t, dir, "badges.txt", "carol 1234-5678\n")
			s := server.Start(t, server.Options{Dir: dir, Config: config})
			refused(t, s, "carol:guessed")
			s.WaitForAt("INF", " - authentication refused: "+detail)
			if strings.Contains(s.Stderr(), "guessed") {
				t.Errorf("the password is logged:\n%s", s.Stderr())
			}
		})
	}
}

func TestRejectionIsLoggedOnEveryHook(t *testing.T) {
	t.Parallel()
	for runtime, place := range map[string]string{
		"process": fmt.Sprintf("process: %q, args: [veto]", program(t)),
		"wasm":    wasmRuntime(t, "wasm/testdata/veto.wasm"),
	} {
		t.Run(runtime, func(t *testing.T) {
			t.Parallel()
			hooks := map[string]string{ // by subject
				"publish": "publish", "shared.export": "export", "shared.import": "import", "deliver": "deliver",
				"stored.ingest": "ingest", "stored.deliver": "deliver",
			}
			var pipeline strings.Builder
			for subject, hook := range hooks {
				fmt.Fprintf(&pipeline, "{ name: %s, %s, on: %s, subjects: %q }\n",
					strings.ReplaceAll(subject, ".", "-"), place, hook, subject)
			}
			s := server.Start(t, server.Options{Config: fmt.Sprintf(`debug: true, jetstream { store_dir: state }
				accounts {
					A { jetstream: enabled, users: [{ user: a, password: a }], exports: [{ stream: "shared.>" }] }
					B { users: [{ user: b, password: b }], imports: [{ stream: { account: A, subject: "shared.>" } }] }
				}
				transforms: [ %s ]`, &pipeline)})
			a := natsgo.Connect(t, s.URL("a:a"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
			natsgo.Subscribe(t, natsgo.Connect(t, s.URL("b:b")), "shared.>")
			natsgo.Subscribe(t, a, "deliver")
			js, err := a.JetStream(nats.MaxWait(server.Patience))
			must(t, err)
			_, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"stored.>"}})
			must(t, err)
			_, err = js.SubscribeSync("stored.>")
			must(t, err)
			for subject := range hooks {
				natsgo.Publish(t, a, subject, "x")
				line := s.WaitForAt("DBG", "rejected by transform "+strings.ReplaceAll(subject, ".", "-")+": not")
				if !strings.HasSuffix(line.Text, "here") {
					t.Errorf("%s: the reason is not on one line: %s", subject, line.Raw)
				}
			}
		})
	}
}
