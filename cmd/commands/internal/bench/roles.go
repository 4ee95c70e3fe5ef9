package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"
)

// idleTimeout is how long a subscriber waits for the next message before it considers the rest lost.
const idleTimeout = 5 * time.Second

// batch is the number of messages per update of the counters, which keeps counting cheap.
const batch = 256

// stampSize is the length of the timestamp at the start of a message.
const stampSize = 8

// pub returns publishers and, if requested, subscribers that measure latency.
func pub(cmd *cli.Command, l load) []role {
	began := time.Now()
	publishers := role{name: "pub", clients: l.clients, messages: l.msgs,
		begin: func(nc *nats.Conn, share int) (work, error) {
			return publishing(nc, l, share, began), nil
		}}
	receivers := cmd.Int("subscribers")
	if receivers < 1 {
		return []role{publishers}
	}
	return []role{subscribers(l, receivers, began), publishers}
}

// sub returns subscribers. The publisher has another clock, so latencies are not measured.
func sub(_ *cli.Command, l load) []role {
	return []role{subscribers(l, l.clients, time.Time{})}
}

func publishing(nc *nats.Conn, l load, share int, began time.Time) work {
	return func(ctx context.Context, m *meter) error {
		body := slices.Clone(l.body)
		for done := 0; done < share && ctx.Err() == nil; {
			n := min(batch, share-done)
			for range n {
				if len(body) >= stampSize {
					binary.LittleEndian.PutUint64(body, uint64(time.Since(began)))
				}
				if err := nc.Publish(l.subject, body); err != nil {
					return fmt.Errorf("publishing to %q: %w", l.subject, err)
				}
			}
			done += n
			m.count(n, n*len(body))
		}
		if err := nc.Flush(); err != nil {
			return err
		}
		return nc.LastError()
	}
}

// subscribers returns a role whose clients each receive all messages. began is zero if the messages carry no timestamps
// of this process.
func subscribers(l load, clients int, began time.Time) role {
	return role{name: "sub", clients: clients, messages: l.msgs * clients,
		begin: func(nc *nats.Conn, share int) (work, error) {
			s, err := nc.SubscribeSync(l.subject)
			if err != nil {
				return nil, fmt.Errorf("subscribing to %q: %w", l.subject, err)
			}
			if err := s.SetPendingLimits(-1, -1); err != nil {
				return nil, err
			}
			return func(ctx context.Context, m *meter) error { return receive(ctx, s, share, began, m) }, nil
		}}
}

func receive(ctx context.Context, s *nats.Subscription, share int, began time.Time, m *meter) error {
	first, err := s.NextMsgWithContext(ctx)
	if err != nil {
		return unlessCanceled(ctx, err)
	}
	m.sample.began = time.Now()
	for msg, got := first, 1; ; got++ {
		m.count(1, len(msg.Data))
		if !began.IsZero() && len(msg.Data) >= stampSize {
			m.latency(time.Since(began) - time.Duration(binary.LittleEndian.Uint64(msg.Data)))
		}
		if got == share || ctx.Err() != nil {
			return nil
		}
		msg, err = s.NextMsg(idleTimeout)
		if err != nil {
			return unlessCanceled(ctx,
				fmt.Errorf("received %d of %d messages, then none for %v: %w", got, share, idleTimeout, err))
		}
	}
}

// unlessCanceled returns err, or nil if the run has ended.
func unlessCanceled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// request returns requesters and responders.
func request(cmd *cli.Command, l load) []role {
	requesters := role{name: "request", clients: l.clients, messages: l.msgs,
		begin: func(nc *nats.Conn, share int) (work, error) {
			return requesting(nc, l, share, cmd.Duration("timeout")), nil
		}}
	if cmd.Int("responders") < 1 {
		return []role{requesters}
	}
	return []role{responders(l, cmd.Int("responders")), requesters}
}

func requesting(nc *nats.Conn, l load, share int, timeout time.Duration) work {
	return func(ctx context.Context, m *meter) error {
		for range share {
			began := time.Now()
			if _, err := nc.Request(l.subject, l.body, timeout); err != nil {
				return unlessCanceled(ctx, fmt.Errorf("request on %q: %w", l.subject, err))
			}
			m.latency(time.Since(began))
			m.count(1, len(l.body))
			if ctx.Err() != nil {
				return nil
			}
		}
		return nil
	}
}

// responders returns a role that echoes requests until the run ends.
func responders(l load, clients int) role {
	return role{clients: clients, begin: func(nc *nats.Conn, _ int) (work, error) {
		const group = "trellis-bench"
		_, err := nc.QueueSubscribe(l.subject, group, func(m *nats.Msg) {
			_ = m.Respond(m.Data) // a failure shows as the requester's timeout
		})
		if err != nil {
			return nil, fmt.Errorf("subscribing to %q: %w", l.subject, err)
		}
		return func(ctx context.Context, _ *meter) error {
			<-ctx.Done()
			return nil
		}, nil
	}}
}
