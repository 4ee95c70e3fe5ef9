package differential

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

const jetStreamAccounts = `jetstream { store_dir: js }
system_account: SYS
accounts { SYS { users: [{user: sys, password: p}] }, SHOP { jetstream: enabled, users: [{user: shop, password: p}] } }`

// Two Trellis servers and two nats-servers, all with JetStream, are one mesh with two sets of streams.
func TestJetStreamBesideNATSServers(t *testing.T) {
	t.Parallel()
	const config = "server_name: s%d\n" + jetStreamAccounts
	slots := []*clusterSlot{newSlot(t), newSlot(t), newSlot(t), newSlot(t)}
	for i, s := range slots {
		// nats-server expects a JetStream peer behind each route that it lists, so those list only their own kind.
		if i < 2 {
			s.start(t, referenceBinary, fmt.Sprintf(config, i), slots[:2]...)
		} else {
			s.start(t, server.Binary(t), fmt.Sprintf(config, i), slots...)
		}
	}
	checkSeparateStreams(t, slots)
}

func TestJetStreamBesideAGatewayOfNATSServers(t *testing.T) {
	t.Parallel()
	theirs := startRegion(t, "A", jetStreamAccounts, "", []string{referenceBinary, referenceBinary})
	ours := startRegion(t, "B", jetStreamAccounts, "", []string{server.Binary(t), server.Binary(t)}, theirs)
	checkSeparateStreams(t, append(theirs.servers, ours.servers...))
}

// checkSeparateStreams uses a stream and a consumer of the same name on two nats-servers and on two Trellis servers.
func checkSeparateStreams(t *testing.T, slots []*clusterSlot) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*server.Patience)
	defer cancel()
	type side struct {
		jetstream.JetStream
		name     string
		consumer jetstream.Consumer
	}
	sides := []*side{{name: "theirs"}, {name: "ours"}}
	for i, s := range sides {
		awaitActiveServers(t, slots[2*i].as(t, "sys"), len(slots))
		var err error
		if s.JetStream, err = jetstream.New(slots[2*i].as(t, "shop")); err != nil {
			t.Fatal(err)
		}
		eventually(t, func() error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			config := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{s.name}, Replicas: 2}
			_, err := s.CreateStream(ctx, config)
			if err == nil {
				s.consumer, err = s.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "C"})
			}
			return err
		})
	}
	for i, s := range sides {
		// A publish is a core message, so it reaches the other side's stream.
		if _, err := sides[1-i].Publish(ctx, s.name, []byte(s.name), jetstream.WithRetryAttempts(100)); err != nil {
			t.Fatalf("publishing to %s: %v", s.name, err)
		}
	}
	var delivered []jetstream.Msg
	for _, s := range sides {
		m, err := s.consumer.Next(jetstream.FetchMaxWait(server.Patience))
		if err != nil || string(m.Data()) != s.name {
			t.Fatalf("%s delivered %v, %v", s.name, m, err)
		}
		delivered = append(delivered, m)
	}
	// barrier returns when one side's earlier messages have reached both servers of the other.
	barrier := func(from int) {
		for _, to := range slots[2-2*from:][:2] {
			sub := natsgo.Subscribe(t, to.as(t, "shop"), nats.NewInbox())
			eventually(t, func() error {
				_ = sides[from].Conn().Publish(sub.Subject, nil) // a failure shows as a missing message
				_, err := sub.NextMsg(50 * time.Millisecond)
				return err
			})
		}
	}
	for i, s := range sides {
		if err := delivered[i].DoubleAck(ctx); err != nil {
			t.Fatalf("acknowledging on %s: %v", s.name, err)
		}
		stream, err := s.Stream(ctx, "ORDERS")
		if err != nil || stream.CachedInfo().State.Msgs != 1 {
			t.Fatalf("%s after the other side's requests: %v", s.name, err)
		}
		if err := stream.Purge(ctx); err != nil {
			t.Fatal(err)
		}
		barrier(i)
		if info, err := sides[1].consumer.Info(ctx); i == 0 && (err != nil || info.NumAckPending != 1) {
			t.Fatalf("our consumer after their ack and purge: %+v, %v", info, err)
		}
		if _, err := s.Publish(ctx, s.name, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := sides[1].DeleteStream(ctx, "ORDERS"); err != nil {
		t.Fatal(err)
	}
	barrier(1)
	if stream, err := sides[0].Stream(ctx, "ORDERS"); err != nil || stream.CachedInfo().State.Msgs != 1 {
		t.Errorf("their stream after our purge and deletion: %v", err)
	}
	for _, s := range slots[2:] {
		if n := strings.Count(s.Stderr(), "clustering protocol differs"); n != 1 {
			t.Errorf("the log says it %d times:\n%s", n, s.Stderr())
		}
	}
}

// The requester's server applies the import, so the two programs must understand each other's reply subjects.
func TestFastBatchPassesAnImportOnAnotherProgram(t *testing.T) {
	t.Parallel()
	const accounts = `accounts {
  SHOP { %s users: [{user: shop, password: p}], exports: [{service: F, response_type: stream}] }
  DESK { users: [{user: desk, password: p}], imports: [{service: {account: SHOP, subject: F}}] }
}
`
	inBothRoles(t, func(t *testing.T, first, second string) {
		withStreams := "jetstream { store_dir: js }\n" + fmt.Sprintf(accounts, "jetstream: enabled,")
		hub, address := startHub(t, first, withStreams, "")
		spoke := startSpoke(t, second, fmt.Sprintf(accounts, ""), "nats://shop:p@"+address, "account: SHOP")
		shop, desk := natsgo.Connect(t, hub.URL("shop:p")), natsgo.Connect(t, spoke.URL("desk:p"))
		awaitResponse(t, shop, apiPrefix+"STREAM.CREATE.F", `{"name":"F","allow_batched":true}`, `"did_create":true`)
		awaitResponse(t, desk, "F", "plain", `"stream":"F"`)
		responses := natsgo.Subscribe(t, desk, "inbox.>")
		for i, operation := range []int{0, 1, 3} { // start, append, and an end that is not stored
			reply := fmt.Sprintf("inbox.b.10.fail.%d.%d.$FI", i+1, operation)
			if err := desk.PublishRequest("F", reply, nil); err != nil {
				t.Fatal(err)
			}
		}
		for _, want := range []string{`{"type":"ack","seq":0,`, `"batch":"b","count":2}`} {
			m, err := responses.NextMsg(server.Patience)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(string(m.Data), want) {
				t.Fatalf("got %s, want %s", m.Data, want)
			}
		}
	})
}
