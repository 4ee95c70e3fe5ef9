package replica_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// requestTimeout is how long a client waits for an answer.
const requestTimeout = time.Second

// errNoAnswer stands for a request that the server did not answer.
var errNoAnswer = fmt.Errorf("no answer: %w", engine.ErrUnknown)

// The methods of engine.Frontend.

func (s *server) Admit(_, _ int64) error                 { return nil }
func (s *server) Shrunk(held int64)                      { s.size.Store(held) }
func (s *server) Marker(_, _ []byte) ([]byte, bool)      { return []byte("marker"), true }
func (s *server) Ready(*engine.Consumer, *runqueue.Turn) {}

func (s *server) Happened(e engine.Event) {
	select {
	case s.events <- e:
	default:
	}
}

func (s *server) Settled(batches []*engine.Batch) {
	for _, b := range batches {
		if s.alive.Load() {
			b.Messages[0].Tag.(chan engine.Outcome) <- b.Messages[len(b.Messages)-1].Outcome
		}
	}
}

// send appends messages, and returns a channel for the outcome of the last.
func (s *server) send(messages ...engine.Message) <-chan engine.Outcome {
	answer := make(chan engine.Outcome, 1)
	b := &engine.Batch{Messages: append([]engine.Message(nil), messages...)}
	b.Messages[0].Tag = answer
	s.stream().Append(b)
	return answer
}

// request appends messages and waits for the outcome of the last.
func (s *server) request(messages ...engine.Message) engine.Outcome {
	select {
	case outcome := <-s.send(messages...):
		return outcome
	case <-time.After(requestTimeout):
		return engine.Outcome{Err: errNoAnswer}
	}
}

func message(subject, body string) engine.Message {
	return engine.Message{Subject: []byte(subject), Body: []byte(body)}
}

// publish stores one message, and returns its sequence.
func (s *server) publish(subject, body string) uint64 {
	s.cluster.t.Helper()
	outcome := s.request(message(subject, body))
	s.cluster.check(outcome.Err)
	return outcome.Seq
}

// fill stores n messages of a size, on 100 subjects.
func (s *server) fill(n, size int) {
	s.cluster.t.Helper()
	for n > 0 {
		var batch []engine.Message
		for ; n > 0 && len(batch) < 500; n-- {
			batch = append(batch, message(fmt.Sprint("fill.", n%100), fmt.Sprintf("%0*d", size, n)))
		}
		s.cluster.check((<-s.send(batch...)).Err)
	}
}

// within runs a request with the client's timeout. An answer of a server that has crashed meanwhile is lost.
func (s *server) within(request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	err := request(ctx)
	if !s.alive.Load() || errors.Is(err, context.DeadlineExceeded) {
		return errNoAnswer
	}
	return err
}

func (s *server) barrier() error { return s.within(s.stream().Barrier) }

// get returns the first message of a lookup.
func (s *server) get(q engine.Lookup) (r storage.Record, err error) {
	err = s.within(func(ctx context.Context) error {
		var f storage.Frame
		if _, err := s.stream().Get(ctx, &q, &f); err != nil {
			return err
		}
		r = f.Records[0]
		return nil
	})
	return r, err
}

// contents returns all messages that are not lost as text, by sequence.
func (s *server) contents() map[uint64]string {
	s.cluster.t.Helper()
	all := make(map[uint64]string)
	var f storage.Frame
	for q := (engine.Lookup{Select: engine.From, Messages: 1000}); ; {
		_, err := s.stream().Get(context.Background(), &q, &f)
		if errors.Is(err, engine.ErrNotFound) {
			return all
		}
		if lost, ok := engine.LostRange(err); ok {
			q.Seq = lost.Last + 1
			continue
		}
		s.cluster.check(err)
		for _, r := range f.Records {
			all[r.Seq], q.Seq = describe(r.Subject, r.Payload), r.Seq+1
		}
	}
}

func describe(subject, body []byte) string { return string(subject) + " " + string(body) }

func (s *server) addConsumer(name string, settings engine.ConsumerSettings) *engine.Consumer {
	s.cluster.t.Helper()
	c, err := s.stream().AddConsumer(context.Background(), name, settings, []byte("config of "+name))
	s.cluster.check(err)
	return c
}

func (s *server) fetch(c *engine.Consumer, limit int) ([]engine.Delivery, error) {
	var page engine.Page
	if err := s.within(func(ctx context.Context) error { return c.Fetch(ctx, limit, &page) }); err != nil {
		return nil, err
	}
	return page.Deliveries, nil
}

// acknowledge acknowledges a delivery, and waits for the confirmation.
func (s *server) acknowledge(c *engine.Consumer, d *engine.Delivery) error {
	return s.within(func(ctx context.Context) error {
		confirmed := make(chan error, 1)
		ack := engine.Acknowledgement{Seq: d.Seq, Position: d.Position}
		if c.Acknowledge(ack, func(err error) { confirmed <- err }).Ahead {
			return engine.ErrFollowing
		}
		select {
		case err := <-confirmed:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}
