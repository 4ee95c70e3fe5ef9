package snapshot

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// startReceiver runs a receiver on a manual clock, and connects a client.
func startReceiver(t *testing.T, restore RestoreFunc) (*Receiver, *clocktest.Manual, *nats.Conn) {
	b, manual := brokertest.Start(t, broker.Options{}), clocktest.New()
	service, err := b.NewService(broker.ServiceOptions{Name: "advisories", Handle: func(*broker.Message) {}})
	if err != nil {
		t.Fatal(err)
	}
	server := &env.Server{
		Broker: b, Service: service, Clock: manual, Wheel: clock.NewWheel(manual), Log: slog.New(slog.DiscardHandler),
	}
	t.Cleanup(server.Wheel.Close)
	r, err := Listen(server.ForStream("$G", "S"), nil)
	if err != nil {
		t.Fatal(err)
	}
	go r.Run(t.Context(), restore)
	return r, manual, natsgo.Connect(t, "nats://"+b.Addr().String())
}

func TestLastChunkIsAnsweredIfItArrivesWithTheTimeout(t *testing.T) {
	t.Parallel()
	arrived, proceed := make(chan error, 1), make(chan struct{})
	r, manual, nc := startReceiver(t, func(ctx context.Context, from io.Reader) (func() *api.StreamInfo, error) {
		_, err := io.ReadAll(from)
		arrived <- err
		select {
		case <-proceed:
		case <-ctx.Done():
		}
		return func() *api.StreamInfo { return &api.StreamInfo{Config: api.StreamConfig{Name: "S"}} }, nil
	})
	responses := natsgo.Subscribe(t, nc, nats.NewInbox())
	if err := nc.PublishRequest(r.Subject, responses.Subject, nil); err != nil {
		t.Fatal(err)
	}
	if err := natsgo.Await(t, "the last chunk", arrived); err != nil {
		t.Fatal(err)
	}
	r.armTimeout() // as if the timer had fired just before the chunk stopped it
	manual.Elapse(3 * chunkTimeout)
	close(proceed)
	m, err := responses.NextMsg(natsgo.Patience)
	if err != nil || !strings.Contains(string(m.Data), `"name":"S"`) {
		t.Fatalf("the response is %v, %v", m, err)
	}
}

func TestRestoreEndsWhenNoChunkArrives(t *testing.T) {
	t.Parallel()
	ended := make(chan error, 1)
	r, manual, nc := startReceiver(t, func(_ context.Context, from io.Reader) (func() *api.StreamInfo, error) {
		_, err := io.ReadAll(from)
		ended <- err
		return nil, err
	})
	manual.Elapse(chunkTimeout)
	if err := natsgo.Await(t, "the end of the restore", ended); !errors.Is(err, errAbandoned) {
		t.Errorf("the restore has ended with %v", err)
	}
	if m, err := nc.Request(r.Subject, nil, natsgo.Patience); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a late chunk gets %v, %v", m, err)
	}
	manual.Elapse(chunkTimeout)
	if err := r.service.Send("$G", nil); !errors.Is(err, broker.ErrClosed) {
		t.Errorf("the service is still open: %v", err)
	}
}
