package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// maxFailedShare is the share of a task's runs that may fail, as some do while a leader steps down.
const maxFailedShare = 0.05

// A soakTask is repeated at a fixed rate. It gets the number of its run.
type soakTask struct {
	name   string
	period time.Duration
	run    func(ctx context.Context, n int) error

	runs, failures int
}

// soakLoad is the clients of a soak.
type soakLoad struct {
	cluster *deployment
	js      jetstream.JetStream
	bucket  jetstream.KeyValue
	tasks   []*soakTask
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// startSoakLoad creates the lasting streams and clients, and starts the tasks. Their failures go to log, concurrently.
func startSoakLoad(ctx context.Context, d *deployment, log io.Writer) (*soakLoad, error) {
	js, _, err := dialStreams(d.servers[0].addr.as(streamUser))
	if err != nil {
		return nil, err
	}
	l := &soakLoad{cluster: d, js: js}
	ctx, l.cancel = context.WithCancel(ctx)
	if err := l.prepare(ctx); err != nil {
		_, _ = l.stop() // no task has run
		return nil, err
	}
	l.tasks = []*soakTask{
		{name: "publish 1 KiB to a full stream", period: 100 * time.Millisecond, run: l.publisher("bench.log", 1<<10)},
		{name: "publish 128 KiB to it", period: time.Second, run: l.publisher("bench.log", 128<<10)},
		{name: "publish a job", period: 250 * time.Millisecond, run: l.publisher("bench.job", 128)},
		{name: "put and delete keys", period: 250 * time.Millisecond, run: l.changeKey},
		{name: "connect with TLS, request, leave", period: 500 * time.Millisecond, run: l.visit},
		{name: "create, use and delete a consumer", period: time.Second, run: l.useConsumer},
		{name: "create, use and delete a stream", period: 3 * time.Second, run: l.useStream},
		{name: "change the leader", period: 30 * time.Second, run: l.stepDown},
	}
	for _, t := range l.tasks {
		l.running.Go(func() { t.repeat(ctx, log) })
	}
	return l, nil
}

func (t *soakTask) repeat(ctx context.Context, log io.Writer) {
	for due := time.Now(); pause(ctx, time.Until(due)) == nil; due = due.Add(t.period) {
		attempt, cancel := context.WithTimeout(ctx, replyWithin)
		err := t.run(attempt, t.runs)
		cancel()
		if ctx.Err() != nil {
			return
		}
		t.runs++
		if err != nil {
			t.failures++
			fmt.Fprintf(log, "%s: %v\n", t.name, err)
		}
	}
}

// stop ends the tasks. It returns a table of them, and an error for each that has failed too often.
func (l *soakLoad) stop() (cells [][]string, failed error) {
	l.cancel()
	l.running.Wait()
	l.js.Conn().Close()
	cells = [][]string{{"task", "runs", "failures"}}
	for _, t := range l.tasks {
		cells = append(cells, []string{t.name, fmt.Sprint(t.runs), fmt.Sprint(t.failures)})
		if float64(t.failures) > max(maxFailedShare*float64(t.runs), 1) {
			failed = errors.Join(failed, fmt.Errorf("%s: %d of %d runs have failed", t.name, t.failures, t.runs))
		}
	}
	return cells, failed
}

// prepare creates a stream with a limit and a work queue, each with a reader, a watched bucket, and a service.
func (l *soakLoad) prepare(ctx context.Context) error {
	starting, cancel := context.WithTimeout(ctx, recoveryLimit)
	defer cancel()
	for _, c := range []jetstream.StreamConfig{
		{Name: "LOG", Subjects: []string{"bench.log"}, MaxBytes: 4 << 20},
		{Name: "JOBS", Subjects: []string{"bench.job"}, Retention: jetstream.WorkQueuePolicy},
	} {
		if _, err := createReplicated(starting, l.js, c); err != nil {
			return err
		}
		consumer, err := l.js.CreateConsumer(starting, c.Name, jetstream.ConsumerConfig{Durable: "reader"})
		if err != nil {
			return err
		}
		if _, err := consumer.Consume(func(m jetstream.Msg) { _ = m.Ack() }); err != nil { // else it is redelivered
			return err
		}
	}
	var err error
	l.bucket, err = l.js.CreateKeyValue(starting, jetstream.KeyValueConfig{Bucket: bucket, Replicas: replicas})
	if err != nil {
		return err
	}
	watcher, err := l.bucket.WatchAll(ctx)
	if err != nil {
		return err
	}
	go func() {
		for range watcher.Updates() { // until ctx ends
		}
	}()
	_, err = l.js.Conn().Subscribe("bench.echo", func(m *nats.Msg) { _ = m.Respond(m.Data) }) // else visit fails
	return cmp.Or(err, l.js.Conn().Flush())
}

func (l *soakLoad) publisher(subject string, size int) func(context.Context, int) error {
	payload := filler(size)
	return func(ctx context.Context, n int) error {
		_, err := l.js.Publish(ctx, subject, payload, jetstream.WithMsgID(fmt.Sprint(size, ".", n)))
		return err
	}
}

func (l *soakLoad) changeKey(ctx context.Context, n int) error {
	key := fmt.Sprint("key", n%101)
	if n%10 == 9 {
		return l.bucket.Delete(ctx, key)
	}
	_, err := l.bucket.Put(ctx, key, filler(128))
	return err
}

func (l *soakLoad) visit(ctx context.Context, n int) error {
	client, err := dialNats(l.cluster.servers[n%replicas].addr.as(streamUser))
	if err != nil {
		return err
	}
	for i := 0; i < 3 && err == nil; i++ {
		_, err = client.conn.RequestWithContext(ctx, "bench.echo", nil)
	}
	return errors.Join(err, client.stop())
}

func (l *soakLoad) useConsumer(ctx context.Context, n int) error {
	name := fmt.Sprint("short", n)
	consumer, err := l.js.CreateConsumer(ctx, "LOG", jetstream.ConsumerConfig{
		Name: name, DeliverPolicy: jetstream.DeliverLastPolicy, InactiveThreshold: time.Minute,
	})
	if err != nil {
		return err
	}
	_, err = consumer.Next(jetstream.FetchContext(ctx))
	return errors.Join(err, l.js.DeleteConsumer(ctx, "LOG", name))
}

func (l *soakLoad) useStream(ctx context.Context, n int) error {
	name, subject := fmt.Sprint("SHORT", n), fmt.Sprint("bench.short.", n)
	config := jetstream.StreamConfig{Name: name, Subjects: []string{subject}}
	if _, err := createReplicated(ctx, l.js, config); err != nil {
		return err
	}
	return errors.Join(l.publisher(subject, 16<<10)(ctx, n), l.js.DeleteStream(ctx, name))
}

func (l *soakLoad) stepDown(ctx context.Context, _ int) error {
	response, err := l.js.Conn().RequestWithContext(ctx, "$JS.API.STREAM.LEADER.STEPDOWN.LOG", nil)
	if err != nil {
		return err
	}
	return checkReply(response.Data)
}
