package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// The stream that most scenarios use, and what it listens to.
const (
	streamName     = "BENCH"
	streamSubjects = "bench.stored.>"
	streamSubject  = "bench.stored.000000"
)

// Sizes of the scenarios with streams.
const (
	replayed    = 200_000 // messages in a stream that is read over and over
	queued      = 10_000  // messages in a work queue
	manyKeys    = 1_000_000
	askedKeys   = 10_000 // of the many keys
	aheadOfAcks = 4_000  // messages on their way, of all publishers together
)

// streamScenarios lists the scenarios with streams in the order of the table.
func streamScenarios() []scenario {
	const small, large = 128, 4 << 10
	var all []scenario
	for _, row := range []struct {
		load    storing
		regimes []*regime
	}{
		{storing{clients: 1, size: small}, []*regime{durable, interval, inMemory}},
		{storing{clients: 16, size: small}, []*regime{durable, always, interval, inMemory}},
		{storing{clients: 1, size: large}, []*regime{durable, interval, inMemory}},
		{storing{clients: 16, size: large}, []*regime{durable, interval, inMemory}},
		{storing{clients: 16, size: small, limit: 64 << 20}, []*regime{durable}},
		{storing{clients: 16, size: large, limit: 256 << 20}, []*regime{durable, inMemory}},
		{storing{clients: 1, size: small, waits: true}, []*regime{durable, always, interval}},
		{storing{clients: 8, size: small, waits: true}, []*regime{durable, always}},
		{storing{clients: 16, size: small, waits: true}, []*regime{durable, always, interval}},
		{storing{clients: 16, size: large, waits: true}, []*regime{durable, always}},
		{storing{clients: 64, size: small, waits: true}, []*regime{durable, always, interval}},
	} {
		for _, r := range row.regimes {
			all = append(all, scenario{name: row.load.name() + r.name, counts: stored, streams: r, start: row.load.in(r)})
		}
	}
	all = append(all, largeScenarios("stream: ", 64<<10, 512<<10)...)
	all = append(all, steadyScenarios("stream: ")...)
	for _, r := range []*regime{durable, always, interval} {
		all = append(all,
			scenario{name: "stream: key-value put, 1 client" + r.name, counts: replied, streams: r, start: puttingKeys(1)},
			scenario{name: "stream: key-value put, 16 clients" + r.name, counts: replied, streams: r, start: puttingKeys(16)})
	}
	return append(all,
		scenario{name: "stream: async, 1,000 streams, 128 B", counts: stored, streams: durable, start: storeInMany(1_000)},
		scenario{name: "stream: fetch 128 B", counts: delivered, streams: durable, start: replaying(fetch, small, replayed)},
		scenario{name: "stream: consume 128 B", counts: delivered, streams: durable, start: replaying(ongoing, small, replayed)},
		scenario{name: "stream: consume 4 KiB", counts: delivered, streams: durable, start: replaying(ongoing, large, replayed)},
		scenario{name: "stream: push 128 B", counts: delivered, streams: durable, start: replaying(push, small, replayed)},
		scenario{name: "stream: ordered 128 B", counts: delivered, streams: durable, start: replaying(ordered, small, replayed)},
		scenario{name: "stream: 1,000 consumers 128 B", counts: delivered, streams: durable, rawOnly: true, start: spreading(1_000)},
		scenario{name: "stream: work queue, 8 workers", counts: "done", streams: durable, start: working(8)},
		scenario{name: "stream: key-value get, 1 client", counts: replied, streams: durable, start: gettingKeys(1, askedKeys)},
		scenario{name: "stream: key-value get, 16 clients", counts: replied, streams: durable, start: gettingKeys(16, askedKeys)},
		scenario{name: "stream: key-value get of 1 million keys", counts: replied, streams: durable, start: gettingKeys(16, manyKeys)},
		scenario{name: "stream: key-value watch of 10,000 keys", counts: delivered, streams: durable, start: watchingKeys},
		scenario{name: "stream: restart, 1 million keys", counts: "message", streams: durable, rawOnly: true, restarts: true, start: fillForRestart(manyKeys)},
	)
}

// stored is what one message of a publisher's figures is.
const stored = "acknowledged"

// dialStreams connects for calls of the API.
func dialStreams(addr address) (_ jetstream.JetStream, hangUp func() error, err error) {
	a, err := dialNats(addr)
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(a.conn)
	if err != nil {
		return nil, nil, errors.Join(err, a.stop())
	}
	return js, a.stop, nil
}

// prepare makes streams on a connection of its own.
func (l *load) prepare(task func(context.Context, jetstream.JetStream) error) (err error) {
	js, hangUp, err := dialStreams(l.addr.as(streamUser))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return task(ctx, js)
}

// makeStream makes the bench's stream. On three servers it is replicated, and the load moves to its leader.
func (l *load) makeStream(c jetstream.StreamConfig) error {
	c.Name, c.Subjects = streamName, []string{streamSubjects}
	return l.prepare(func(ctx context.Context, js jetstream.JetStream) error {
		if len(l.servers) != replicas {
			_, err := js.CreateStream(ctx, c)
			return err
		}
		leader, err := createReplicated(ctx, js, c)
		l.addr = l.servers[leader]
		return err
	})
}

// fill stores as many messages, or a few more.
func (l *load) fill(p publication, messages int) error {
	d := deposit{publication: p, inbox: "_INBOX.fill", ahead: int64(messagesAhead(p.size, aheadOfAcks))}
	a, err := listen(l.addr.as(streamUser), subscription{subjects: []string{d.inbox}, sid: 1})
	if err != nil {
		return err
	}
	defer a.conn.close()
	return a.storeMany(d, int64(messages))
}

// A storing is a load of publishers to a stream.
type storing struct {
	clients int
	size    int   // of a payload, in bytes
	waits   bool  // each publisher waits for each acknowledgement
	limit   int64 // bytes that the stream keeps, which it has when the load begins; 0 for one that grows
}

func (s storing) name() string {
	text := "stream: async"
	if s.waits {
		text = "stream: sync"
	}
	text += fmt.Sprintf(", %d x ", s.clients)
	if s.size < 1<<10 {
		text += fmt.Sprintf("%d B", s.size)
	} else {
		text += fmt.Sprintf("%d KiB", s.size>>10)
	}
	if s.limit > 0 {
		text += ", full"
	}
	return text
}

func (s storing) in(r *regime) func(*load, generator) error {
	return func(l *load, g generator) error {
		c := jetstream.StreamConfig{Storage: r.storage, MaxBytes: -1}
		if s.limit > 0 {
			c.MaxBytes = s.limit
		}
		if err := l.makeStream(c); err != nil {
			return err
		}
		p := publication{subjects: []string{streamSubject}, size: s.size}
		if s.limit > 0 {
			if err := l.fill(p, int(s.limit)/s.size); err != nil {
				return err
			}
		}
		if s.waits {
			return l.askOften(g, s.clients, requests{subjects: p.subjects, size: s.size})
		}
		return l.storeAhead(g, s.clients, p)
	}
}

// storeAhead adds publishers that do not wait for each acknowledgement.
func (l *load) storeAhead(g generator, clients int, p publication) error {
	ahead := messagesAhead(p.size, aheadOfAcks) / clients
	for i := range clients {
		d := deposit{publication: p, inbox: fmt.Sprintf("_INBOX.%02d", i), ahead: int64(ahead)}
		if err := l.addCounted(g.store(l.addr.as(streamUser), d)); err != nil {
			return err
		}
	}
	return nil
}

// askOften adds clients that wait for each reply.
func (l *load) askOften(g generator, clients int, q requests) error {
	for i := range clients {
		q.inbox, q.times = fmt.Sprintf("_INBOX.%02d", i), l.latency.recorder()
		if err := l.addCounted(g.request(l.addr.as(streamUser), q)); err != nil {
			return err
		}
	}
	return nil
}

// storeInMany has 16 publishers that store in all the streams in turn.
func storeInMany(streams int) func(*load, generator) error {
	return func(l *load, g generator) error {
		subjects := numbered("bench.stored.%06d", streams)
		err := l.prepare(func(ctx context.Context, js jetstream.JetStream) error {
			for i, subject := range subjects {
				c := jetstream.StreamConfig{Name: fmt.Sprintf("BENCH%d", i), Subjects: []string{subject}}
				if _, err := js.CreateStream(ctx, c); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		return l.storeAhead(g, 16, publication{subjects: subjects, size: 128})
	}
}

// replaying has one receiver of a stream that was filled before.
func replaying(w way, size, messages int) func(*load, generator) error {
	return func(l *load, g generator) error {
		// The limit makes the number exact.
		if err := l.makeStream(jetstream.StreamConfig{MaxMsgs: int64(messages)}); err != nil {
			return err
		}
		if err := l.fill(publication{subjects: []string{streamSubject}, size: size}, messages); err != nil {
			return err
		}
		c := consumption{stream: streamName, way: w, inbox: "_INBOX.00", messages: messages, size: size}
		return l.addCounted(g.consume(l.addr.as(streamUser), c))
	}
}

// spreading has a stream with many consumers, each of a subject of its own, whose
// messages all go to one receiver.
func spreading(consumers int) func(*load, generator) error {
	return func(l *load, g generator) error {
		if err := l.makeStream(jetstream.StreamConfig{}); err != nil {
			return err
		}
		const receiver = "_INBOX.all"
		c := consumption{stream: streamName, way: ordered, inbox: receiver, shared: "all"}
		if err := l.addCounted(g.consume(l.addr.as(streamUser), c)); err != nil {
			return err
		}
		subjects := numbered("bench.stored.%06d", consumers)
		err := l.prepare(func(ctx context.Context, js jetstream.JetStream) error {
			for _, subject := range subjects {
				c := jetstream.ConsumerConfig{FilterSubject: subject, DeliverSubject: receiver, AckPolicy: jetstream.AckNonePolicy}
				_, err := js.CreatePushConsumer(ctx, streamName, c)
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		d := deposit{publication: publication{subjects: subjects, size: 128}, inbox: "_INBOX.00", ahead: aheadOfAcks}
		return l.add(g.store(l.addr.as(streamUser), d))
	}
}

// working has a work queue whose workers put in a new message for each one that
// they have done, so that it neither grows nor runs dry.
func working(workers int) func(*load, generator) error {
	return func(l *load, g generator) error {
		if err := l.makeStream(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy}); err != nil {
			return err
		}
		if err := l.fill(publication{subjects: []string{streamSubject}, size: 128}, queued); err != nil {
			return err
		}
		const shared = "workers"
		err := l.prepare(func(ctx context.Context, js jetstream.JetStream) error {
			_, err := js.CreateConsumer(ctx, streamName, jetstream.ConsumerConfig{Durable: shared, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: queued})
			return err
		})
		if err != nil {
			return err
		}
		for i := range workers {
			c := consumption{stream: streamName, way: ongoing, inbox: fmt.Sprintf("_INBOX.%02d", i), shared: shared, refill: streamSubject}
			if err := l.addCounted(g.consume(l.addr.as(streamUser), c)); err != nil {
				return err
			}
		}
		return nil
	}
}

// fillForRestart fills a stream with one message on each of its subjects.
func fillForRestart(subjects int) func(*load, generator) error {
	return func(l *load, _ generator) error {
		if err := l.makeStream(jetstream.StreamConfig{MaxMsgsPerSubject: 1}); err != nil {
			return err
		}
		return l.fill(publication{subjects: numbered("bench.stored.%06d", subjects), size: 128}, subjects)
	}
}
