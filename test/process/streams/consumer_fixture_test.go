//go:build integration

package streams

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// startStreams runs a server with streams, on the stores that the configuration says.
func startStreams(t *testing.T, config string) *server.Server {
	t.Helper()
	if config == "" {
		config = "jetstream { store_dir: data }"
	}
	return server.Start(t, server.Options{Config: config})
}

// consumerClient is a connection with both APIs of nats.go.
type consumerClient struct {
	testing.TB
	ctx  context.Context
	conn *nats.Conn
	js   jetstream.JetStream
	old  nats.JetStreamContext
}

func connectConsumer(t *testing.T, s *server.Server, credentials string) consumerClient {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*natsgo.Patience)
	t.Cleanup(cancel)
	nc := natsgo.Connect(t, s.URL(credentials))
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	old, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	return consumerClient{t, ctx, nc, js, old}
}

// stream creates stream S with n messages, s.1 and so on, each with its subject as the body.
func (c consumerClient) stream(n int, configure func(*jetstream.StreamConfig)) jetstream.Stream {
	c.Helper()
	config := jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}}
	if configure != nil {
		configure(&config)
	}
	s, err := c.js.CreateStream(c.ctx, config)
	c.check(err)
	c.publish(1, n)
	return s
}

func (c consumerClient) publish(from, to int) {
	c.Helper()
	for i := from; i <= to; i++ {
		_, err := c.js.PublishAsync(subject(i), []byte(subject(i)))
		c.check(err)
	}
	select {
	case <-c.js.PublishAsyncComplete():
	case <-c.ctx.Done():
		c.Fatal("messages were not acknowledged")
	}
}

func (c consumerClient) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
