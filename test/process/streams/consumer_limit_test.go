//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

func withDefaultMaxConsumers(limit string) string {
	return `jetstream { store_dir: store, limits { ` + limit + ` } }
		accounts {
			ANY { jetstream: enabled, users: [{user: any, password: p}] }
			FOUR { jetstream { max_consumers: 4 }, users: [{user: four, password: p}] }
		}`
}

func (c *client) refusesConsumer(stream string) {
	c.Helper()
	body := `{"stream_name":"` + stream + `","config":{"durable_name":"MORE"}}`
	c.refused("CONSUMER.CREATE."+stream+".MORE", body, 10026, "maximum consumers limit reached")
}

func TestDefaultMaxConsumersAppliesWhereNoOtherLimitIsSet(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: withDefaultMaxConsumers("default_max_consumers: 2")})
	for stream, test := range map[string]struct {
		user, settings string
		limit          int
	}{
		"UNSET":     {"any", "", 2},
		"UNLIMITED": {"any", `"max_consumers":-1`, 2},
		"OWN":       {"any", `"max_consumers":3`, 3},
		"ACCOUNT":   {"four", "", 4},
	} {
		c := connect(t, s, test.user+":p")
		c.create(stream, test.settings)
		for i := range test.limit {
			c.consumer(stream, fmt.Sprint("C", i), "")
		}
		c.refusesConsumer(stream)
		c.consumer(stream, "C0", `,"description":"an update takes no room"`)
	}
}

func TestDefaultMaxConsumersIsUnlimitedUntilSetAndRemovesNoConsumer(t *testing.T) {
	t.Parallel()
	const consumers = 1001 // beyond the default of nats-server
	s := server.Start(t, server.Options{Config: withDefaultMaxConsumers(""), Args: web.AnyPort})
	if jsz := web.Of(s, t).Get("/jsz").Body; !strings.Contains(strings.ReplaceAll(jsz, " ", ""), `max_consumers":-1`) {
		t.Errorf("/jsz does not say unlimited: %s", jsz)
	}
	c := connect(t, s, "any:p")
	c.create("MANY", `"storage":"memory"`)
	for i := range consumers {
		c.consumer("MANY", fmt.Sprint("C", i), "")
	}
	c.create("S", "")
	c.consumer("S", "A", "")
	c.consumer("S", "B", "")
	s.Stop()

	limited := withDefaultMaxConsumers("default_max_consumers: 1")
	c = connect(t, server.Start(t, server.Options{Config: limited, Dir: s.Path("")}), "any:p")
	c.done("CONSUMER.INFO.S.A", "")
	c.done("CONSUMER.INFO.S.B", "")
	c.refusesConsumer("S")
}
