//go:build integration

package plugins

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// A store whose process is killed again and again loses nothing that was acknowledged, and keeps
// nothing twice.
func TestStoreIsKilled(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: fmt.Sprintf(`
		jetstream { store_dir: "state" }
		storage { main: { process: %q, args: [file], config: { dir: "data" } } }`, program(t))})
	ctx := t.Context()
	js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	if err != nil {
		t.Fatal(err)
	}
	const messages, kills = 500, 20 // more than may fail in a row
	for i := range messages {
		if i%(messages/kills) == messages/kills/2 {
			if err := syscall.Kill(children(t, s)[0], syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
		}
		restarted, cancel := context.WithTimeout(ctx, 2*time.Minute) // a restart can take seconds
		err := publish(restarted, js, i)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
	}
	for i := range messages {
		m, err := stream.GetMsg(ctx, uint64(i+1))
		if err != nil || string(m.Data) != fmt.Sprint(i) {
			t.Fatalf("message %d is %v, %v", i, m, err)
		}
	}
	if info, err := stream.Info(ctx); err != nil || info.State.Msgs != messages {
		t.Errorf("%d messages, %v", info.State.Msgs, err)
	}
}

// The plugin of a store is exchanged while it is written: nothing is lost, and nothing is there twice.
func TestStoreIsExchanged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := server.Start(t, server.Options{Dir: dir, Config: fmt.Sprintf(`
		admin_socket: "admin", jetstream { store_dir: "state" }
		storage { main: { process: %q, args: [file], config: { dir: "data" } } }`, program(t))})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	if err != nil {
		t.Fatal(err)
	}
	before := children(t, s)
	exchanged := make(chan string, 1)
	go func() {
		output, ok := command(t, dir, "plugin", "reload", "--socket", "admin", "storage/main")
		exchanged <- fmt.Sprint(output, ok)
	}()
	messages := 0
	for done := ""; done == ""; messages++ {
		if err := publish(ctx, js, messages); err != nil {
			t.Fatal(err)
		}
		select {
		case done = <-exchanged:
			if done != "true" {
				t.Fatalf("reload: %s", done)
			}
		default:
		}
	}
	if after := children(t, s); len(after) != 1 || after[0] == before[0] {
		t.Errorf("the processes are %d, they were %d", after, before)
	}
	for i := range messages {
		m, err := stream.GetMsg(ctx, uint64(i+1))
		if err != nil || string(m.Data) != fmt.Sprint(i) {
			t.Fatalf("message %d is %v, %v", i, m, err)
		}
	}
	if info, err := stream.Info(ctx); err != nil || info.State.Msgs != uint64(messages) {
		t.Errorf("%+v, %v; published were %d", info, err, messages)
	}
}

// What does not hold what was stored does not take over, nor what does not start: the plugin that was there goes on, in its own process.
func TestStoreIsNotExchanged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := startScripted(t, dir)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	if err != nil {
		t.Fatal(err)
	}
	before, messages := children(t, s), 0
	for version, reason := range map[string]string{"forgetful": "found a different store state", "nobody": "there is no plugin nobody"} {
		if err := publish(ctx, js, messages); err != nil {
			t.Fatal(err)
		}
		messages++
		script(t, dir, version)
		if output, ok := command(t, dir, "plugin", "reload", "--socket", "admin", "main"); ok || !strings.Contains(output, reason) {
			t.Errorf("%s: reload prints\n%s", version, output)
		}
		if after := children(t, s); !slices.Equal(before, after) {
			t.Errorf("%s: the processes are %d, they were %d", version, after, before)
		}
	}
	if err := publish(ctx, js, messages); err != nil {
		t.Fatal(err)
	}
	if info, err := stream.Info(ctx); err != nil || info.State.Msgs != uint64(messages+1) {
		t.Errorf("%+v, %v; published were %d", info, err, messages+1)
	}
}

// A reload refuses a plugin that finds other contents. That keeps nobody from exchanging it, and reloads work again.
func TestStoreIsExchangedBetweenReloads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := startScripted(t, dir)
	before := children(t, s)
	script(t, dir, "forgetful")
	must(t, syscall.Kill(s.PID(), syscall.SIGHUP))
	refusal := s.WaitFor("Failed to reload").Text
	if !strings.Contains(refusal, "different store state") || !slices.Equal(before, children(t, s)) {
		t.Fatalf("the old process should stay after: %s", refusal)
	}
	script(t, dir, "file again")
	if output, ok := command(t, dir, "plugin", "reload", "--socket", "admin", "main"); !ok || slices.Equal(before, children(t, s)) {
		t.Fatalf("the process has stayed; reload prints\n%s", output)
	}
	must(t, syscall.Kill(s.PID(), syscall.SIGHUP))
	s.WaitFor("Reloaded server configuration")
}

// Monitoring shows the version that serves: not the one before it, nor one that did not take over.
func TestVersionOfExchangedStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	address := strings.Fields(startScripted(t, dir).WaitFor("Starting http monitor on ").Text)
	for _, which := range []string{"file2", "nobody"} {
		script(t, dir, which)
		output, _ := command(t, dir, "plugin", "reload", "--socket", "admin", "main")
		var shown struct{ Plugins []struct{ Version string } }
		page(t, "http://"+address[len(address)-1]+"/pluginz", &shown)
		if len(shown.Plugins) != 1 || shown.Plugins[0].Version != "2" {
			t.Errorf("%s: pluginz shows %+v; reload prints\n%s", which, shown, output)
		}
	}
}

// publish publishes a number until it is acknowledged, always as the same message.
func publish(ctx context.Context, js jetstream.JetStream, number int) error {
	for {
		once, cancel := context.WithTimeout(ctx, 5*time.Second)
		_, err := js.Publish(once, "s", []byte(fmt.Sprint(number)), jetstream.WithMsgID(fmt.Sprint(number)))
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// startScripted starts a server whose store is the file driver, behind a script that can be exchanged.
func startScripted(t *testing.T, dir string) *server.Server {
	t.Helper()
	script(t, dir, "file")
	return server.Start(t, server.Options{Dir: dir, Config: `
		admin_socket: "admin", http: "127.0.0.1:-1", jetstream { store_dir: "state" }
		storage { main: { process: "./plugin", config: { dir: "data" } } }`})
}
