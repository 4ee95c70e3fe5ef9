package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// farRoundTrip is the round trip between servers in different regions.
const farRoundTrip = 100 * time.Millisecond

// waitingTrials are those in which a request could wait for unrelated ones.
func waitingTrials() []trial {
	far := func(name string) target { return target{name: "100 ms round trip: " + name, floor: 1.5, aim: 0.7} }
	return []trial{
		{size: 1_000, run: infoBesideOffline, rows: []target{
			{name: "offline stream: info of a healthy one", floor: 2, aim: 1},
		}},
		{size: 100, roundTrip: farRoundTrip, run: createConsumersTwice, rows: []target{
			far("create consumers"), far("create consumers that exist"),
		}},
		{size: 100, roundTrip: farRoundTrip, run: watchersAtOnce, rows: []target{far("start watchers")}},
		{size: 300, roundTrip: farRoundTrip, run: createBesideWatchers, rows: []target{
			far("create beside starting watchers"),
		}},
	}
}

// infoBesideOffline measures the mean time of a stream's info, while clients ask for that of an offline stream.
func infoBesideOffline(c *clusterSite) ([]float64, error) {
	leader, err := c.addBenchStream(jetstream.LimitsPolicy)
	if err != nil {
		return nil, err
	}
	victim, err := c.bystander(leader)
	if err != nil {
		return nil, err
	}
	const sumOfServers = 0 + 1 + 2
	placement := fmt.Sprintf(`"placement":{"tags":["s%d"]}`, victim)
	if err := cmp.Or(c.createStream("OFFLINE", placement), c.connectTo(sumOfServers-leader-victim)); err != nil {
		return nil, err
	}
	clients, err := c.addClients(c.size)
	if err != nil {
		return nil, err
	}
	c.cluster.servers[victim].end(syscall.SIGKILL)

	var retrying sync.WaitGroup
	defer retrying.Wait()
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	for i, client := range clients {
		retrying.Go(func() {
			delay := time.Second * time.Duration(i) / time.Duration(len(clients))
			for ; pause(ctx, delay) == nil; delay = time.Second {
				// The client ignores the response, which may be an error or never come.
				_ = client.conn.PublishRequest("$JS.API.STREAM.INFO.OFFLINE", client.conn.NewRespInbox(), nil)
			}
		})
	}
	if err := pause(ctx, c.window); err != nil {
		return nil, err
	}
	var sum, count float64
	for end := time.Now().Add(2 * c.window); count == 0 || time.Now().Before(end); count++ {
		took, err := timed(func() error {
			return c.retry(func() error { return c.api("STREAM.INFO."+streamName, "", `"messages"`) })
		})
		if err := cmp.Or(err, pause(ctx, c.window/100)); err != nil {
			return nil, err
		}
		sum += took
	}
	return []float64{sum / count}, nil
}

// connectToBystander moves the client to a server that leads neither the stream nor the meta group.
func (c *clusterSite) connectToBystander(leader int, err error) error {
	if err != nil {
		return err
	}
	server, err := c.bystander(leader)
	if err != nil {
		return err
	}
	return c.connectTo(server)
}

// createConsumersTwice measures the time to create consumers at once on one connection, and to create them again.
func createConsumersTwice(c *clusterSite) ([]float64, error) {
	if err := c.connectToBystander(c.addBenchStream(jetstream.LimitsPolicy)); err != nil {
		return nil, err
	}
	create := atOnce(c.size, func(i int) error { return c.createConsumer(streamName, fmt.Sprint("c", i), "") })
	first, errFirst := timed(create)
	again, errAgain := timed(create)
	return []float64{first, again}, cmp.Or(errFirst, errAgain)
}

// prepareWatchers creates the bucket, and returns work that starts a watcher on each of c.size new connections.
func (c *clusterSite) prepareWatchers() (start func() error, err error) {
	if err := c.connectToBystander(c.addBucket()); err != nil {
		return nil, err
	}
	clients, err := c.addClients(c.size)
	if err != nil {
		return nil, err
	}
	buckets := make([]jetstream.KeyValue, len(clients))
	open := atOnce(len(clients), func(i int) (err error) {
		buckets[i], err = clients[i].js.KeyValue(c.ctx, bucket)
		return err
	})
	return atOnce(len(clients), func(i int) error {
		_, err := startWatcher(c.ctx, buckets[i])
		return err
	}), open()
}

// startWatcher watches a bucket with one key, and returns when that has arrived. The watcher ends with ctx.
func startWatcher(ctx context.Context, kv jetstream.KeyValue) (jetstream.KeyWatcher, error) {
	w, err := kv.WatchAll(ctx)
	if err != nil {
		return nil, err
	}
	if <-w.Updates() == nil {
		return nil, errors.New("a watcher did not get the bucket's value")
	}
	return w, nil
}

// watchersAtOnce measures the time until watchers that start together all have the bucket's value.
func watchersAtOnce(c *clusterSite) ([]float64, error) {
	start, err := c.prepareWatchers()
	if err != nil {
		return nil, err
	}
	took, err := timed(start)
	return []float64{took}, err
}

// createBesideWatchers measures the time to create a consumer of one stream, while watchers of another start.
func createBesideWatchers(c *clusterSite) ([]float64, error) {
	if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
		return nil, err
	}
	start, err := c.prepareWatchers()
	if err != nil {
		return nil, err
	}
	// The trial does not wait for the watchers. Those that have not started by its end fail with their connections.
	go func() { _ = start() }()
	if err := pause(c.ctx, farRoundTrip/2); err != nil {
		return nil, err
	}
	took, err := timed(func() error { return c.createConsumer(streamName, "other", "") })
	return []float64{took}, err
}
