//go:build integration

package interop

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// webhookReceivers have a command that fails without their package, which .ci/install.sh installs.
var webhookReceivers = map[string]struct{ probe, command []string }{
	"Python": {[]string{"python3", "-c", "import standardwebhooks"}, []string{"python3", "receiver.py"}},
	"Node":   {[]string{"node", "-e", "require('standardwebhooks')"}, []string{"node", "receiver.mjs"}},
}

func TestStandardWebhooksPackagesVerifyRequestsAcrossARotation(t *testing.T) {
	if os.Getenv(enable) == "" {
		t.Skipf("set %s=1 to run the packages of other languages", enable)
	}
	for language, receiver := range webhookReceivers {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			probe := exec.Command(receiver.probe[0], receiver.probe[1:]...)
			probe.Dir = "webhooks"
			if err := probe.Run(); err != nil {
				t.Skipf("NOT TESTED: %s or its package standardwebhooks is missing: %v", language, err)
			}
			rotateWebhookSecret(t, receiver.command)
		})
	}
}

func rotateWebhookSecret(t *testing.T, command []string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	newSecret := func() string {
		out, err := server.Command(t, server.Binary(t), "webhooks", "secret").Output()
		check(err)
		return strings.TrimSpace(string(out))
	}
	old, next, file := newSecret(), newSecret(), filepath.Join(t.TempDir(), "secret")
	lines := startWebhookReceiver(t, append(command, file))
	lines.Scan()
	url := "http://127.0.0.1:" + lines.Text()
	config := func(secrets ...string) string {
		return fmt.Sprintf(`jetstream { store_dir: state }
			modules { webhooks { endpoints: [{ name: billing, stream: ORDERS, consumer: billing
				url: %q, secrets: ["%s"], timeout: "2m" }] } }`, url, strings.Join(secrets, `", "`))
	}
	broker := server.Start(t, server.Options{Config: config(old)})
	js, err := jetstream.New(natsgo.Connect(t, broker.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	check(err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	check(err)
	_, err = js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing", AckWait: time.Hour})
	check(err)

	for i, step := range []struct {
		signers        []string
		verifier, want string
	}{
		{[]string{old}, old, "verified 0"},
		{[]string{old, next}, old, "verified 1"},
		{[]string{old, next}, next, "verified 2"},
		{[]string{next}, next, "verified 3"},
		{[]string{next}, old, "rejected"},
	} {
		if line := broker.Reload(config(step.signers...)); !strings.Contains(line.Text, "Reloaded") {
			t.Fatal(line)
		}
		check(os.WriteFile(file, []byte(step.verifier), 0o600))
		for _, item := range []string{"tea", "thé 茶 🍵", strings.Repeat("x", 200_000)} {
			order := fmt.Appendf(nil, `{"step": %d, "item": "%s"}`+"\r\n", i, item)
			_, err := js.Publish(t.Context(), "orders", order)
			check(err)
			if !lines.Scan() || lines.Text() != step.want {
				t.Fatalf("the receiver says %q about %.20s, want %q", lines.Text(), item, step.want)
			}
		}
	}
}

// startWebhookReceiver returns the program's output.
func startWebhookReceiver(t *testing.T, command []string) *bufio.Scanner {
	ctx, cancel := context.WithTimeout(t.Context(), 3*runTime)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = "webhooks", t.Output()
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // it was killed
	})
	if err != nil {
		t.Fatal(err)
	}
	return bufio.NewScanner(stdout)
}
