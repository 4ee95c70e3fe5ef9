package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/examples/internal/program"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.Main(m)) }

// What webhook.conf says is done as it says.
func TestWebhook(t *testing.T) {
	top := program.Build(t, "bin/webhook", "./examples/auth-webhook/plugin")
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer s3cret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, `{"account": "SHOP"}`)
	}))
	defer service.Close()
	s := server.Start(t, server.Options{
		Dir: top, Args: []string{"-c", "examples/auth-webhook/webhook.conf"},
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
