//go:build integration

package examples

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// installPlugin returns a working directory that has an example's program at the path that its configuration names.
func installPlugin(t *testing.T, path, example string) string {
	t.Helper()
	dir := t.TempDir()
	target := filepath.Join(dir, path)
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(build(t, example), target); err != nil {
		t.Fatal(err)
	}
	return dir
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	full, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return full
}

// What docs/plugins/processes.md says is done as it says.
func TestBadgesAsPlugin(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	dir := installPlugin(t, "bin/badge", "auth-badge/plugin")
	if err := os.CopyFS(filepath.Join(dir, "examples", "auth-badge"), os.DirFS("auth-badge")); err != nil {
		t.Fatal(err)
	}
	s := server.Start(t, server.Options{Dir: dir, Args: []string{"-c", "examples/auth-badge/plugin.conf"}})
	natsgo.Flush(t, natsgo.Connect(t, s.URL("carol:1234-5678")))
	if nc, err := nats.Connect(s.URL("carol:wrong")); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("a wrong number: %v", err)
		if err == nil {
			nc.Close()
		}
	}
}

// What webhook.conf says is done as it says.
func TestWebhook(t *testing.T) {
	t.Parallel()
	dir := installPlugin(t, "bin/webhook", "auth-webhook/plugin")
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer s3cret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, `{"result": "allow", "account": "SHOP"}`)
	}))
	defer service.Close()
	s := server.Start(t, server.Options{
		Dir: dir, Args: []string{"-c", absolute(t, "auth-webhook/webhook.conf")},
		Env: []string{"ADMIN_PASSWORD=admin-secret", "AUTH_URL=" + service.URL, "AUTH_SECRET=s3cret"},
	})
	natsgo.Flush(t, natsgo.Connect(t, s.URL("ann:whatever")))
	service.Close()
	if nc, err := nats.Connect(s.URL("ann:whatever")); fmt.Sprint(err) != "nats: Authentication Unavailable" {
		t.Errorf("without the service: %v", err)
		if err == nil {
			nc.Close()
		}
	}
	natsgo.Flush(t, natsgo.Connect(t, s.URL("admin:admin-secret")))
}

// Subscribers and gets read what was published, while the stream holds the longer, sealed message.
func TestSealedStream(t *testing.T) {
	t.Parallel()
	dir := installPlugin(t, "bin/sealed", "transform-sealed/plugin")
	s := server.Start(t, server.Options{
		Dir: dir, Args: []string{"-c", absolute(t, "transform-sealed/sealed.conf"), "-sd", t.TempDir()},
		Env: []string{"SEAL_KEY=MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="},
	})
	nc := natsgo.Connect(t, s.URL(""))
	js, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "PATIENTS", Subjects: []string{"patients.>"}}); err != nil {
		t.Fatal(err)
	}
	sub := natsgo.Subscribe(t, nc, "patients.>")
	if _, err := js.Publish("patients.7", []byte("flu")); err != nil {
		t.Fatal(err)
	}
	natsgo.Expect(t, sub, "patients.7", "flu")
	held, err := js.GetMsg("PATIENTS", 1)
	if err != nil {
		t.Fatal(err)
	}
	if string(held.Data) != "flu" {
		t.Errorf("a get returns %q", held.Data)
	}
	info, err := js.StreamInfo("PATIENTS")
	if err != nil {
		t.Fatal(err)
	}
	const record, nonce, tag = 30, 24, 16
	if want := record + len("patients.7") + nonce + len("flu") + tag; info.State.Bytes != uint64(want) {
		t.Errorf("the stream holds %d bytes, want %d", info.State.Bytes, want)
	}
}
