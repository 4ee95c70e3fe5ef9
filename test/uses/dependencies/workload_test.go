//go:build unix

package dependencies

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/internal/base/wait"
)

// maxRounds is how often a workload can do each kind of work.
const maxRounds = 12

// workload has clients do every kind of work that a store must keep.
type workload struct {
	cluster *cluster
	clients []*workClient // one for each server
	ackTo   []string      // the reply subject of a delivered message, for each round
	rounds  int

	waiting   context.Context // ends the wait for confirmations
	giveUp    context.CancelFunc
	running   sync.WaitGroup
	unsent    sync.WaitGroup // the running work of the kinds that get no confirmation
	confirmed sync.Map       // of workItem

	resumed chan time.Duration // the result of the last timeResumption, or nil

	// storeStarted, if set, returns when the store last started. The time before that does not count as resumption.
	storeStarted func() time.Time
}

type workClient struct {
	jetstream.JetStream
	bucket  jetstream.KeyValue
	objects jetstream.ObjectStore
	device  paho.Client
}

type workItem struct {
	kind  string
	round int
}

// workKind is one kind of work. The name of an item is unique within its kind.
type workKind struct {
	// confirms is set if the success of do promises that the work is kept.
	confirms bool
	do       func(ctx context.Context, c *workClient, name, ackTo string) error
	// find returns an error for which isAbsent holds if the work was dropped.
	find func(ctx context.Context, js jetstream.JetStream, name string) error
}

var errNotDone = errors.New("the work has had no effect")

func isAbsent(err error) bool {
	return errors.Is(err, jetstream.ErrMsgNotFound) || errors.Is(err, jetstream.ErrConsumerNotFound) ||
		errors.Is(err, jetstream.ErrObjectNotFound) || errors.Is(err, errNotDone)
}

func findMessage(stream, prefix string) func(context.Context, jetstream.JetStream, string) error {
	return func(ctx context.Context, js jetstream.JetStream, name string) error {
		s, err := js.Stream(ctx, stream)
		if err == nil {
			_, err = s.GetLastMsgForSubject(ctx, prefix+name)
		}
		return err
	}
}

func findRemoval(stream, prefix string) func(context.Context, jetstream.JetStream, string) error {
	return func(ctx context.Context, js jetstream.JetStream, name string) error {
		err := findMessage(stream, prefix)(ctx, js, name)
		switch {
		case err == nil:
			return errNotDone
		case isAbsent(err):
			return nil
		}
		return err
	}
}

func errorOf[T any](_ T, err error) error { return err }

func awaitToken(ctx context.Context, token paho.Token) error {
	select {
	case <-token.Done():
		return token.Error()
	case <-ctx.Done():
		return ctx.Err()
	}
}

var workKinds = map[string]workKind{
	"plain publish": {
		do: func(_ context.Context, c *workClient, name, _ string) error {
			return c.Conn().Publish("work.plain."+name, nil)
		},
		find: findMessage("WORK", "work.plain."),
	},
	"publish whose acknowledgement is not read": {
		do: func(_ context.Context, c *workClient, name, _ string) error {
			return c.Conn().PublishRequest("work.unread."+name, "unread", nil)
		},
		find: findMessage("WORK", "work.unread."),
	},
	"JetStream publish": {
		confirms: true,
		do: func(ctx context.Context, c *workClient, name, _ string) error {
			return errorOf(c.Publish(ctx, "work.acknowledged."+name, nil, jetstream.WithRetryAttempts(0)))
		},
		find: findMessage("WORK", "work.acknowledged."),
	},
	"MQTT publish": { // a PUBACK does not wait for the streams that capture the topic
		do: func(ctx context.Context, c *workClient, name, _ string) error {
			return awaitToken(ctx, c.device.Publish("work/mqtt/"+name, 1, false, "reading"))
		},
		find: findMessage("WORK", "work.mqtt."),
	},
	"plain acknowledgement": {
		do:   func(_ context.Context, c *workClient, _, ackTo string) error { return c.Conn().Publish(ackTo, nil) },
		find: findRemoval("JOBS", "jobs."),
	},
	"purge": {
		do: func(_ context.Context, c *workClient, name, _ string) error {
			filter := fmt.Appendf(nil, `{"filter":"work.old.%s"}`, name)
			return c.Conn().PublishRequest("$JS.API.STREAM.PURGE.WORK", "unread", filter)
		},
		find: findRemoval("WORK", "work.old."),
	},
	"key": {
		confirms: true,
		do: func(ctx context.Context, c *workClient, name, _ string) error {
			return errorOf(c.bucket.PutString(ctx, name, "value"))
		},
		find: findMessage("KV_keys", "$KV.keys."),
	},
	"object": {
		confirms: true,
		do: func(ctx context.Context, c *workClient, name, _ string) error {
			return errorOf(c.objects.PutString(ctx, name, "contents"))
		},
		find: func(ctx context.Context, js jetstream.JetStream, name string) error {
			objects, err := js.ObjectStore(ctx, "objects")
			if err != nil {
				return err
			}
			return errorOf(objects.GetInfo(ctx, name))
		},
	},
	"consumer": {
		confirms: true,
		do: func(ctx context.Context, c *workClient, name, _ string) error {
			return errorOf(c.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: name}))
		},
		find: func(ctx context.Context, js jetstream.JetStream, name string) error {
			return errorOf(js.Consumer(ctx, "ORDERS", name))
		},
	},
}

func itemName(round int) string { return fmt.Sprint("item", round) }

// prepare creates the streams, and connects to each server.
func (w *workload) prepare(c *cluster) {
	t := c.t
	w.cluster = c
	w.waiting, w.giveUp = context.WithTimeout(t.Context(), time.Hour) // without a deadline, the client sets its own
	for _, b := range c.brokers {
		js, err := jetstream.New(b.connect(nats.Name("workload")))
		must(t, err)
		client := &workClient{JetStream: js}
		c.eventually(func() error { return client.createStreams(t.Context(), c.replicas()) })
		c.eventually(func() error {
			// A server that cannot store a message for MQTT sessions disconnects the device, which sends it again.
			client.device = paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + b.mqtt).SetClientID(b.name).
				SetKeepAlive(time.Hour).SetCleanSession(false).SetMaxReconnectInterval(time.Second))
			return awaitToken(t.Context(), client.device.Connect())
		})
		t.Cleanup(func() { client.device.Disconnect(0) })
		w.clients = append(w.clients, client)
	}
	ctx, cancel := context.WithTimeout(t.Context(), recoveryLimit)
	defer cancel()
	first := w.clients[0]
	worker, err := first.CreateConsumer(ctx, "JOBS", jetstream.ConsumerConfig{Durable: "worker", AckWait: time.Hour})
	must(t, err)
	for round := range maxRounds {
		must(t, errorOf(first.Publish(ctx, "work.old."+itemName(round), nil)))
		must(t, errorOf(first.Publish(ctx, "jobs."+itemName(round), nil)))
		job, err := worker.Next()
		must(t, err)
		w.ackTo = append(w.ackTo, job.Reply())
	}
}

func (c *workClient) createStreams(ctx context.Context, replicas int) (err error) {
	for _, config := range []jetstream.StreamConfig{
		{Name: "WORK", Subjects: []string{"work.>"}, Replicas: replicas},
		{Name: "JOBS", Subjects: []string{"jobs.>"}, Replicas: replicas, Retention: jetstream.WorkQueuePolicy},
	} {
		if _, err := c.CreateStream(ctx, config); err != nil {
			return err
		}
	}
	c.bucket, err = c.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "keys", Replicas: replicas})
	if err == nil {
		c.objects, err = c.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "objects", Replicas: replicas})
	}
	return err
}

// round begins each kind of work once, on the next server.
func (w *workload) round() {
	round := w.rounds
	w.rounds++
	client := w.clients[round%len(w.clients)]
	for name, kind := range workKinds {
		if !kind.confirms {
			w.unsent.Add(1)
		}
		w.running.Go(func() {
			if !kind.confirms {
				defer w.unsent.Done()
			}
			if kind.do(w.waiting, client, itemName(round), w.ackTo[round]) == nil && kind.confirms {
				w.confirmed.Store(workItem{name, round}, true)
			}
		})
	}
}

// awaitSent waits until the clients have handed over the work that gets no confirmation. It gives up after a second,
// because a server that cannot store an MQTT message may withhold its PUBACK.
func (w *workload) awaitSent() {
	sent := make(chan struct{})
	go func() {
		w.unsent.Wait()
		close(sent)
	}()
	select {
	case <-sent:
	case <-time.After(time.Second):
	}
}

func (w *workload) roundOnEachServer() {
	for range w.clients {
		w.round()
	}
}

// timeResumption begins to measure the time until a publish is acknowledged. It gives up if the servers have stopped.
func (w *workload) timeResumption() {
	if w.cluster == nil {
		return
	}
	began, resumed := time.Now(), make(chan time.Duration, 1)
	w.resumed = resumed
	unanswered, finish := context.WithTimeout(w.cluster.t.Context(), recoveryLimit)
	context.AfterFunc(unanswered, func() {
		elapsed := time.Since(began)
		if w.storeStarted != nil {
			elapsed = min(elapsed, time.Since(w.storeStarted()))
		}
		resumed <- elapsed
	})
	client := w.clients[0]
	go func() {
		for wait.Sleep(unanswered, 200*time.Millisecond) {
			go func() { // an earlier one may never get a response
				_, err := client.Publish(unanswered, "work.probe", nil, jetstream.WithRetryAttempts(0))
				if err == nil || errors.Is(err, nats.ErrConnectionClosed) {
					finish()
				}
			}()
		}
	}()
}

// resumption waits for the result of timeResumption. It is 0 if that was not called.
func (w *workload) resumption() time.Duration {
	if w.resumed == nil {
		return 0
	}
	return <-w.resumed
}

// dropped counts the items of each kind that the store lacks, or whose confirmation has not come. It waits up to a
// limit for them, and fails the test if the store lacks a confirmed one.
func (w *workload) dropped(limit time.Duration) (counts map[string]int) {
	defer w.running.Wait()
	defer w.giveUp()
	c := w.cluster
	js, err := jetstream.New(c.brokers[0].connect(nats.Name("auditor")))
	must(c.t, err)
	kept := make(map[workItem]bool)
	deadline := time.Now().Add(limit)
	c.eventually(func() error {
		isLast := time.Now().After(deadline)
		counts = make(map[string]int)
		for name, kind := range workKinds {
			for round := range w.rounds {
				item := workItem{name, round}
				if kept[item] {
					continue
				}
				_, isConfirmed := w.confirmed.Load(item)
				err := kind.find(c.t.Context(), js, itemName(round))
				switch {
				case err != nil && (isConfirmed || !isAbsent(err)):
					return fmt.Errorf("%s %d (confirmed: %v): %w", name, round, isConfirmed, err)
				case err != nil, kind.confirms && !isConfirmed:
					counts[name]++
				default:
					kept[item] = true
				}
			}
		}
		if len(counts) > 0 && !isLast {
			return fmt.Errorf("still missing: %v", counts)
		}
		return nil
	})
	return counts
}
