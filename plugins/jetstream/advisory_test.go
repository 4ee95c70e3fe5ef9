package jetstream

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// wantAdvisory wants an advisory about consumer C to come next, with these members besides those that all have.
func (c client) wantAdvisory(in inbox, kind string, members map[string]any) {
	c.Helper()
	var got map[string]any
	if err := json.Unmarshal(in.next().Data, &got); err != nil {
		c.Fatal(err)
	}
	members["type"], members["stream"], members["consumer"] = kind, "S", "C"
	for name, want := range members {
		if got[name] != want {
			c.Errorf("%s of %s is %v, want %v", name, kind, got[name], want)
		}
		delete(got, name)
	}
	at, err := time.Parse(time.RFC3339Nano, got["timestamp"].(string))
	if err != nil || time.Since(at) > time.Hour || got["id"] == "" || len(got) != 2 {
		c.Errorf("%s also has %v", kind, got)
	}
}

func TestConsumerAdvisories(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #120 consumer advisories", func(t *testing.T) {
		c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
		c.store("s.1", "s.2")
		const advisory, metric = "io.nats.jetstream.advisory.v1.", "io.nats.jetstream.metric.v1."
		advisories := func(kind string) inbox { return c.listen("$JS.EVENT." + kind + ".S.C") }
		created, deleted := advisories("ADVISORY.CONSUMER.CREATED"), advisories("ADVISORY.CONSUMER.DELETED")
		paused, naked := advisories("ADVISORY.CONSUMER.PAUSE"), advisories("ADVISORY.CONSUMER.MSG_NAKED")
		terminated, acked := advisories("ADVISORY.CONSUMER.MSG_TERMINATED"), advisories("METRIC.CONSUMER.ACK")

		const until = "2200-01-01T00:00:00Z"
		c.consumer("C", `"ack_policy":"explicit","sample_freq":"100%","pause_until":"`+until+`"`)
		c.wantAdvisory(created, advisory+"consumer_action", map[string]any{"action": "create"})
		c.wantAdvisory(paused, advisory+"consumer_pause", map[string]any{"paused": true, "pause_until": until})
		c.call("CONSUMER.PAUSE.S.C", "", new(api.Response))

		in := c.pull("C", "2")
		first, second := in.next(), in.next()
		c.ack(first, "-NAK")
		c.wantAdvisory(naked, advisory+"nak", map[string]any{"consumer_seq": 1., "stream_seq": 1., "deliveries": 1.})
		c.ack(second, "+TERM")
		c.wantAdvisory(terminated, advisory+"terminated",
			map[string]any{"consumer_seq": 2., "stream_seq": 2., "deliveries": 1.})
		begun := time.Now()
		c.ack(c.pull("C", "").next(), "")
		m := acked.next()
		var sample api.ConsumerAckAdvisory
		if err := json.Unmarshal(m.Data, &sample); err != nil || sample.Type != metric+"consumer_ack" ||
			sample.ConsumerSeq != 3 || sample.StreamSeq != 1 || sample.Deliveries != 2 ||
			sample.Delay <= 0 || sample.Delay > time.Since(begun) {
			t.Errorf("%s: %v", m.Data, err)
		}
		c.call("CONSUMER.DELETE.S.C", "", new(api.Response))
		c.wantAdvisory(deleted, advisory+"consumer_action", map[string]any{"action": "delete"})
	})
}
