package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func (natsClient) store(addr address, d deposit) (agent, error) {
	a, err := dialNats(addr)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(a.conn,
		jetstream.WithPublishAsyncMaxPending(int(d.ahead)),
		jetstream.WithPublishAsyncAckHandler(func(jetstream.JetStream, *nats.Msg, *jetstream.PubAck) { a.n.Add(1) }),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { a.fail(err) }))
	if err != nil {
		return nil, errors.Join(err, a.stop())
	}
	payload := filler(d.size)
	next := 0
	a.repeat(func() error {
		// A closed connection is noticed only when the wait for room ends.
		_, err := js.PublishAsync(d.subjects[next%len(d.subjects)], payload, jetstream.WithStallWait(100*time.Millisecond))
		if errors.Is(err, jetstream.ErrTooManyStalledMsgs) {
			return nil
		}
		next++
		return err
	})
	return a, nil
}

func (natsClient) consume(addr address, c consumption) (agent, error) {
	a, err := dialNats(addr)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(a.conn)
	if err != nil {
		return nil, errors.Join(err, a.stop())
	}
	ctx, cancel := context.WithCancel(context.Background())
	a.conn.SetClosedHandler(func(*nats.Conn) { cancel() })
	a.repeat(func() error { return a.take(ctx, js, c) })
	return a, nil
}

// take receives all of the stream's messages once.
func (a *natsAgent) take(ctx context.Context, js jetstream.JetStream, c consumption) (err error) {
	if c.way == ordered {
		consumer, err := js.OrderedConsumer(ctx, c.stream, jetstream.OrderedConsumerConfig{DeliverPolicy: c.policy(), FilterSubjects: []string{">"}})
		if err != nil {
			return err
		}
		return a.handle(ctx, c, func(h jetstream.MessageHandler) (jetstream.ConsumeContext, error) { return consumer.Consume(h) })
	}
	name, end := c.shared, func() error { return nil }
	if name == "" {
		if name, end, err = c.makeConsumer(js); err != nil {
			return err
		}
	}
	defer func() { err = errors.Join(err, end()) }()
	if c.way == push {
		consumer, err := js.PushConsumer(ctx, c.stream, name)
		if err != nil {
			return err
		}
		return a.handle(ctx, c, func(h jetstream.MessageHandler) (jetstream.ConsumeContext, error) { return consumer.Consume(h) })
	}
	consumer, err := js.Consumer(ctx, c.stream, name)
	if err != nil {
		return err
	}
	if c.way == fetch {
		return a.fetchAll(ctx, c, consumer)
	}
	return a.handle(ctx, c, func(h jetstream.MessageHandler) (jetstream.ConsumeContext, error) {
		return consumer.Consume(h, jetstream.PullMaxMessages(c.ahead()))
	})
}

// handle takes messages as they come, until they have all come or ctx ends.
func (a *natsAgent) handle(ctx context.Context, c consumption, begin func(jetstream.MessageHandler) (jetstream.ConsumeContext, error)) error {
	ctx, finish := context.WithCancel(ctx)
	defer finish()
	left := c.length()
	consuming, err := begin(func(m jetstream.Msg) {
		if err := a.settle(c, m); err != nil {
			a.fail(err)
		}
		if left--; left == 0 {
			finish()
		}
	})
	if err != nil {
		return err
	}
	<-ctx.Done()
	consuming.Stop()
	<-consuming.Closed()
	return nil
}

// fetchAll takes messages batch by batch.
func (a *natsAgent) fetchAll(ctx context.Context, c consumption, consumer jetstream.Consumer) error {
	for left := c.length(); left > 0; {
		batch, err := consumer.Fetch(min(c.ahead(), left), jetstream.FetchContext(ctx))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			if err := a.settle(c, m); err != nil {
				return err
			}
			left--
		}
		if err := batch.Error(); err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
	}
	return nil
}

// settle acknowledges a message and counts it.
func (a *natsAgent) settle(c consumption, m jetstream.Msg) error {
	a.n.Add(1)
	if c.refill != "" {
		if err := a.conn.Publish(c.refill, m.Data()); err != nil {
			return err
		}
	}
	if c.way == ordered {
		return nil
	}
	return m.Ack()
}
