//go:build integration

package commands

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMisspeltMetadataIsNoticed(t *testing.T) {
	t.Parallel()
	t.Run("single server", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: "jetstream { store_dir: js }"})
		requireMetadataChecks(t, s)
		s.WaitForAt("WRN", "trellis.team")
	})
	t.Run("cluster", func(t *testing.T) {
		routes := []string{freeport.Addr(t), freeport.Addr(t)}
		var s *server.Server
		for i, own := range routes {
			s = server.Start(t, server.Options{Config: fmt.Sprintf(`server_name: n%d, jetstream { store_dir: js }
				cluster { name: c, listen: %q, routes: ["nats://%s"] }`, i, own, routes[1-i])})
		}
		requireMetadataChecks(t, s)
	})
}

func requireMetadataChecks(t *testing.T, s *server.Server) {
	nc := natsgo.Connect(t, s.URL(""))
	poll.Until(t, func() error {
		m, err := nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), time.Second)
		if err == nil && strings.Contains(string(m.Data), `"error"`) {
			return fmt.Errorf("creating a stream: %s", m.Data)
		}
		return err
	})
	const consumer = `{"stream_name":"S","config":{"name":"c","metadata":{%s}}}`
	const created, updated = `{"name":"T","metadata":{%s}}`, `{"name":"S","metadata":{%s}}`
	for _, c := range []struct{ subject, body, entry, refusal string }{
		{"STREAM.CREATE.T", created, `"trellis.storage":"vault"`, "did you mean"},
		{"STREAM.UPDATE.S", updated, `"trellis.storage":"vault"`, "did you mean"},
		{"STREAM.CREATE.T", created, `"trellis.store":"valt"`, "valt"},
		{"STREAM.UPDATE.S", updated, `"trellis.store":"valt"`, "valt"},
		{"STREAM.UPDATE.S", updated, `"trellis.team":"a"`, ""},
		{"CONSUMER.CREATE.S.c", consumer, `"trellis.fitler":"true"`, "trellis.filter"},
		{"CONSUMER.CREATE.S.c", consumer, `"trellis.filter":"true"`, ""},
		{"CONSUMER.CREATE.S.c", consumer, `"trellis.deadletter":"x"`, "trellis.dead_letter"},
	} {
		m, err := nc.Request("$JS.API."+c.subject, fmt.Appendf(nil, c.body, c.entry), server.Patience)
		if err != nil {
			t.Fatal(err)
		}
		_, refusal, refused := strings.Cut(string(m.Data), `"error"`)
		if refused != (c.refusal != "") || !strings.Contains(refusal, c.refusal) {
			t.Errorf("%s with %s: %s", c.subject, c.entry, m.Data)
		}
	}
}
