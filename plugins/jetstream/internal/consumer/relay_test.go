package consumer

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// relayed gives acknowledgements to a relay, and returns how many of them it forwards. Those must be the first.
func relayed(t *testing.T, acks int, body []byte) int {
	b := brokertest.Start(t, broker.Options{})
	server := &env.Server{Broker: b, Log: slog.New(slog.DiscardHandler)}
	set := &Set{env: server.ForStream("$G", "S")}
	successor := natsgo.Connect(t, "nats://"+b.Addr().String(), nats.SyncQueueLen(acks+1))
	sub := natsgo.Subscribe(t, successor, "$JS.ACK.>")
	r, err := set.StartRelay()
	if err != nil {
		t.Fatal(err)
	}
	subject := func(n int) string { return fmt.Sprintf("$JS.ACK.S.C.1.%d.%[1]d.1700000000000000000.0", n+1) }
	for n := range acks {
		r.collectAck(&broker.Message{Subject: []byte(subject(n)), Payload: body})
	}
	r.Forward()
	r.Close()
	const marker = "$JS.ACK.end"
	err = successor.Publish(marker, nil)
	if err != nil {
		t.Fatal(err)
	}
	for n := 0; ; n++ {
		m, err := sub.NextMsg(time.Minute)
		switch {
		case err != nil:
			t.Fatalf("after %d acknowledgements: %v", n, err)
		case m.Subject == marker:
			return n
		case m.Subject != subject(n) || len(m.Data) != len(body):
			t.Fatalf("got %d bytes on %s, want %s", len(m.Data), m.Subject, subject(n))
		}
	}
}

func TestARelayForwardsAllAcknowledgementsThatFit(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const acks = 93_000 // 99% of the limit
	if n := relayed(t, acks, []byte("+ACK")); n != acks {
		t.Errorf("%d of %d are forwarded", n, acks)
	}
}

func TestARelayKeepsNoMoreThanItsLimit(t *testing.T) {
	t.Parallel()
	if n := relayed(t, 20, make([]byte, 1<<20)); n != 16 {
		t.Errorf("%d MiB are forwarded, want 16", n)
	}
}
