//go:build integration

package streams

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

const consumerTenants = `
	jetstream {
		store_dir: data
		limits { max_ack_pending: 50, max_request_batch: 40 }
	}
	feature_flags { js_ack_fc_v2: %v }
	accounts {
		A {
			users: [{user: a, password: p}]
			jetstream { max_consumers: 3 }
			exports: [
				{service: "$JS.API.>", response_type: stream}
				{service: "$JS.ACK.S.*.>"}
				{stream: "to.>"}
			]
		}
		B {
			users: [{user: b, password: p}]
			imports: [
				{service: {account: A, subject: "$JS.API.>"}, to: "A.API.>"}
				{service: {account: A, subject: "$JS.ACK.S.*.>"}}
				{stream: {account: A, subject: "to.>"}}
			]
		}
	}`

func TestConsumersAcrossAccounts(t *testing.T) {
	t.Parallel()
	s := startStreams(t, strings.Replace(consumerTenants, "%v", "false", 1))
	a := connectConsumer(t, s, "a:p")
	stream := a.stream(5, nil)
	t.Run("spec 06 #125 pull and ack work through imports", func(t *testing.T) {
		b := connectConsumer(t, s, "b:p")
		js, err := jetstream.NewWithAPIPrefix(b.conn, "A.API")
		b.check(err)
		_, err = stream.CreateConsumer(a.ctx, jetstream.ConsumerConfig{Durable: "pull", AckPolicy: jetstream.AckExplicitPolicy})
		a.check(err)
		consumer, err := js.Consumer(b.ctx, "S", "pull")
		b.check(err)
		batch, err := consumer.Fetch(5, jetstream.FetchMaxWait(natsgo.Patience))
		b.check(err)
		got := 0
		for m := range batch.Messages() {
			got++
			if m.Subject() != subject(got) || !strings.HasPrefix(m.Reply(), "$JS.ACK.S.pull.1.") {
				t.Errorf("%s with reply %s", m.Subject(), m.Reply())
			}
			b.check(m.DoubleAck(b.ctx))
		}
		if i := a.info(stream, "pull"); got != 5 || i.AckFloor.Stream != 5 || batch.Error() != nil {
			t.Errorf("%d messages came, %v, %+v", got, batch.Error(), i)
		}
		sub := natsgo.Subscribe(t, b.conn, "in")
		b.check(b.conn.PublishRequest("A.API.CONSUMER.MSG.NEXT.S.pull", "in", []byte(`{"no_wait":true}`)))
		if m, err := sub.NextMsg(natsgo.Patience); err != nil || m.Header.Get("Status") != "404" {
			t.Errorf("%v, %v", m, err)
		}

		_, err = a.old.AddConsumer("S", &nats.ConsumerConfig{Durable: "push", DeliverSubject: "to.b", AckPolicy: nats.AckExplicitPolicy})
		a.check(err)
		pushed := natsgo.Subscribe(t, b.conn, "to.b")
		for i := range 5 {
			m, err := pushed.NextMsg(natsgo.Patience)
			b.check(err)
			b.want(i+1, m.Data)
			_, err = b.conn.Request(m.Reply, nil, natsgo.Patience)
			b.check(err)
		}
		if i, err := a.old.ConsumerInfo("S", "push"); err != nil || i.AckFloor.Stream != 5 {
			t.Errorf("%+v, %v", i, err)
		}
	})
	t.Run("spec 06 #18 max_consumers counts only ordinary consumers", func(t *testing.T) {
		_, err := stream.CreateConsumer(a.ctx, jetstream.ConsumerConfig{Durable: "third", AckPolicy: jetstream.AckExplicitPolicy})
		a.check(err)
		_, err = stream.CreateConsumer(a.ctx, jetstream.ConsumerConfig{Durable: "fourth"})
		var refused *jetstream.APIError
		if !errors.As(err, &refused) || refused.ErrorCode != 10026 {
			t.Errorf("a consumer too many: %v", err)
		}
		var r struct{ Error any }
		m, err := a.conn.Request("$JS.API.CONSUMER.CREATE.S", []byte(`{"stream_name":"S","config":{"direct":true,"deliver_subject":"to.x"}}`), natsgo.Patience)
		a.check(err)
		if err := json.Unmarshal(m.Data, &r); err != nil || r.Error != nil {
			t.Errorf("a direct consumer: %s", m.Data)
		}
	})
	t.Run("limits of the server", func(t *testing.T) {
		if i := a.info(stream, "third"); i.Config.MaxAckPending != 50 || i.Config.MaxRequestBatch != 40 {
			t.Errorf("%+v", i.Config)
		}
	})
}

func TestLongAcknowledgements(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #56 v2 ack subjects carry domain and account hash", func(t *testing.T) {
		for domain, token := range map[string]string{"": "_", "domain: D": "D"} {
			s := startStreams(t, "feature_flags { js_ack_fc_v2: true }\njetstream { store_dir: data\n"+domain+" }")
			c := connectConsumer(t, s, "")
			c.stream(1, nil)
			_, err := c.old.AddConsumer("S", &nats.ConsumerConfig{Durable: "D", DeliverSubject: "to", AckPolicy: nats.AckExplicitPolicy, FlowControl: true, Heartbeat: time.Second})
			c.check(err)
			m, err := natsgo.Subscribe(t, c.conn, "to").NextMsg(natsgo.Patience)
			c.check(err)
			if want := "$JS.ACK." + token + ".szMpdrwD.S.D.1.1.1."; !strings.HasPrefix(m.Reply, want) || strings.Count(m.Reply, ".") != 10 {
				t.Errorf("reply %s, want %s", m.Reply, want)
			}
			c.check(m.AckSync())
		}
	})
}
