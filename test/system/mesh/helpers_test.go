//go:build integration

package mesh

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestMain(m *testing.M) { runtimes.Main(m, plugin.Drivers{Transform: servedDriver()}) }

const (
	// quiet leaves out the system account, so that a connection carries only what the test causes.
	quiet = "no_system_account: true\n"
	// patient keeps clients connected while a manual clock leaps.
	patient = "ping_max: 100000\nwrite_deadline: \"1h\"\nauthorization { timeout: \"1h\" }\n"
)

func as(user string) nats.Option { return nats.UserInfo(user, "p") }

type object = map[string]any

type member = testcluster.Server

func network(t *testing.T, c clock.Clock) *testcluster.Cluster {
	return testcluster.Start(t, testcluster.Options{Clock: c})
}

func get(t *testing.T, s *member, path string) []byte {
	t.Helper()
	r, err := vnet.HTTPClient().Get("http://" + s.Node().Addresses().Monitoring.String() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v, %s", path, r.Status, err, body)
	}
	return body
}

type settings = testcluster.Settings

// do sends operations and expects nothing in return.
func do(c *wire.Conn, ops ...string) {
	c.Send(ops...)
	c.Sync()
}

// has checks members of a document. A nil value means that the member is absent.
func has(t *testing.T, document map[string]any, pairs ...any) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := document[pairs[i].(string)]; fmt.Sprint(got) != fmt.Sprint(pairs[i+1]) {
			t.Errorf("%s is %v, want %v, in %v", pairs[i], got, pairs[i+1], document)
		}
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	poll.Until(t, func() error {
		if !holds() {
			return fmt.Errorf("timed out waiting until %s", what)
		}
		return nil
	})
}

// expectConnect reads a CONNECT and returns its document.
func expectConnect(t *testing.T, c *wire.Conn) (document map[string]any) {
	t.Helper()
	op := c.Next()
	if text, ok := strings.CutPrefix(op, "CONNECT "); !ok || json.Unmarshal([]byte(text), &document) != nil {
		t.Fatalf("expected CONNECT, got %q", op)
	}
	return document
}
