package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// bucketStream is the stream of the bench's bucket.
const bucketStream = "KV_" + bucket

// A clusterSite is the three servers of a trial. Its site is the server that the trial's client is connected to.
type clusterSite struct {
	site
	cluster   *deployment
	roundTrip time.Duration // between the servers
	delay     *atomic.Int64 // of the routes in each direction, in nanoseconds; at first half of roundTrip
	startTime time.Duration // from the first start until all servers were healthy
	clients   []*site       // further connections
}

// openClusterSite starts the servers of a trial and waits until they are healthy. Each has its name as a tag.
func openClusterSite(ctx context.Context, t trial, p program, dir string) (*clusterSite, error) {
	p.open = true
	p.monitor = true
	p.more = []byte(t.config)
	p.streams = &keeping{sync: "2m"}
	if t.synced {
		p.streams = durable.of(p.name)
	}
	if t.regime != nil {
		p.streams = t.regime.of(p.name)
	}
	var tagged topology
	for _, routes := range cluster(replicas) {
		tagged = append(tagged, func(i int, all []linkAddresses) string {
			return fmt.Sprintf("server_tags: [s%d]\n%s", i, routes(i, all))
		})
	}
	delay := new(atomic.Int64)
	delay.Store(int64(t.roundTrip / 2))
	d, err := newDeployment(tagged, p, dir)
	for i := 0; err == nil && t.roundTrip > 0 && i < replicas; i++ {
		d.links[i].advertised, err = startProxy(ctx, d.links[i].route, delay)
	}
	if err != nil {
		return nil, err
	}
	c, start := &clusterSite{site: site{ctx: ctx}, cluster: d, roundTrip: t.roundTrip, delay: delay}, time.Now()
	for i := 0; err == nil && i < replicas; i++ {
		err = d.startNext(ctx)
	}
	if err == nil {
		err = c.awaitHealth()
	}
	c.startTime = time.Since(start)
	if err == nil {
		// Distant servers go on replacing duplicate routes for a second, and messages on those are lost.
		err = cmp.Or(pause(ctx, 15*t.roundTrip), awaitInterest(d.addresses()))
	}
	if err != nil {
		defer d.stop()
		return nil, fmt.Errorf("%w\n%s", err, d.logTail())
	}
	return c, nil
}

func (c *clusterSite) close() {
	for _, client := range c.clients {
		client.conn.Close()
	}
	c.conn.Close()
	c.cluster.stop()
}

// monitorClient keeps no connection, whose keep-alive would count as packets of the servers.
var monitorClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: readyWithin}

// readMonitor decodes the response of a monitoring endpoint.
func readMonitor(s *server, path string, report any) error {
	response, err := monitorClient.Get(fmt.Sprintf("http://%v%s", s.addr.monitor, path))
	if err != nil {
		return err
	}
	return errors.Join(json.NewDecoder(response.Body).Decode(report), response.Body.Close())
}

// retry repeats an attempt until it succeeds or the trial ends.
func (c *clusterSite) retry(attempt func() error) error {
	for {
		err := attempt()
		if err == nil || pause(c.ctx, probeInterval) != nil {
			return err
		}
	}
}

// retryRequest is retry for a request to a cluster that is starting, and may not answer at all.
func (c *clusterSite) retryRequest(request func(context.Context) error) error {
	return c.retry(func() error {
		ctx, cancel := context.WithTimeout(c.ctx, time.Second)
		defer cancel()
		return request(ctx)
	})
}

// awaitHealth waits until each server has passed its health check.
func (c *clusterSite) awaitHealth() error {
	for _, s := range c.cluster.servers {
		err := c.retry(func() error {
			var health struct{ Status, Error string }
			if err := readMonitor(s, "/healthz", &health); err != nil || health.Status == "ok" {
				return err
			}
			return fmt.Errorf("%s is not healthy: %s", s.name, health.Error)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// connectTo moves the trial's client to a server.
func (c *clusterSite) connectTo(server int) error {
	c.conn.Close()
	c.server = c.cluster.servers[server]
	if err := c.connect(); err != nil {
		return err
	}
	return c.openInboxes(&c.site)
}

// openInboxes makes clients subscribe to their responses, and waits until the other servers can know of that. A
// response could otherwise be sent first, since requests and subscriptions take different routes.
func (c *clusterSite) openInboxes(clients ...*site) error {
	for _, client := range clients {
		if _, err := client.conn.Request("bench.nobody", nil, readyWithin); !errors.Is(err, nats.ErrNoResponders) {
			return fmt.Errorf("a request to nobody gave: %v", err)
		}
	}
	return pause(c.ctx, c.roundTrip)
}

// addClients opens further connections to the client's server.
func (c *clusterSite) addClients(n int) ([]*site, error) {
	first := len(c.clients)
	for range n {
		client := &site{ctx: c.ctx, server: c.server}
		if err := client.connect(); err != nil {
			return nil, err
		}
		c.clients = append(c.clients, client)
	}
	return c.clients[first:], c.openInboxes(c.clients[first:]...)
}

// addStream creates a replicated stream, and moves the client to its leader, whose number it returns.
func (c *clusterSite) addStream(config jetstream.StreamConfig) (leader int, err error) {
	if err := c.connectTo(0); err != nil {
		return 0, err
	}
	leader, err = createReplicated(c.ctx, c.js, config)
	if err != nil {
		return 0, err
	}
	return leader, cmp.Or(c.awaitHealth(), c.connectTo(leader))
}

// addBenchStream is addStream for the stream that listens to streamSubject.
func (c *clusterSite) addBenchStream(retention jetstream.RetentionPolicy) (leader int, err error) {
	return c.addStream(jetstream.StreamConfig{Name: streamName, Subjects: []string{streamSubjects}, Retention: retention})
}

// addBucket is addStream for the bucket, which gets one key.
func (c *clusterSite) addBucket() (leader int, err error) {
	leader, err = c.addStream(jetstream.StreamConfig{
		Name: bucketStream, Subjects: []string{"$KV." + bucket + ".>"}, MaxMsgsPerSubject: 1,
		Discard: jetstream.DiscardNew, AllowRollup: true, DenyDelete: true, AllowDirect: true,
	})
	if err != nil {
		return 0, err
	}
	return leader, c.request(subjectOfKey(0), []byte("value"), `"seq"`)
}

func subjectOfKey(i int) string { return fmt.Sprintf(keySubject, i) }

// bystander returns a server that is neither the given leader of a stream nor the meta leader.
func (c *clusterSite) bystander(leader int) (int, error) {
	var report struct {
		Meta struct{ Leader string } `json:"meta_cluster"`
	}
	if err := readMonitor(c.server, "/jsz", &report); err != nil {
		return 0, err
	}
	metaLeader, err := strconv.Atoi(strings.TrimPrefix(report.Meta.Leader, "s"))
	if err != nil {
		return 0, fmt.Errorf("find the meta leader: %w", err)
	}
	if next := (leader + 1) % replicas; next != metaLeader {
		return next, nil
	}
	return (leader + 2) % replicas, nil
}

// restartCluster stops all servers cleanly and starts them again. The client moves to the stream's new leader.
func (c *clusterSite) restartCluster(stream string) error {
	c.cluster.shutDown()
	for _, s := range c.cluster.servers {
		if err := s.launch(c.ctx); err != nil {
			return err
		}
	}
	if err := cmp.Or(c.awaitHealth(), c.connectTo(0)); err != nil {
		return err
	}
	var leader int
	err := c.retryRequest(func(ctx context.Context) error {
		found, err := c.js.Stream(ctx, stream)
		if err == nil {
			leader, err = leaderOf(found.CachedInfo())
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.connectTo(leader)
}

// storeAsync stores messages on the subjects in turn, without waiting for each acknowledgement.
func (c *clusterSite) storeAsync(messages, size int, subjects ...string) error {
	l := &load{addr: c.server.addr}
	return l.fill(publication{subjects: subjects, size: size}, messages)
}

// clusterCPU returns the milliseconds of CPU time that all servers use while work runs.
func (c *clusterSite) clusterCPU(work func() error) (float64, error) {
	before, errBefore := c.cluster.cpuTime()
	errWork := work()
	after, errAfter := c.cluster.cpuTime()
	return (after - before).Seconds() * 1000, cmp.Or(errWork, errBefore, errAfter)
}

// bytesWritten returns the bytes that reach the block device because of work.
func (c *clusterSite) bytesWritten(work func() error) (float64, error) {
	before, err := deviceBytesWritten(c.cluster.dir)
	if err == nil {
		err = work()
	}
	if err != nil {
		return 0, err
	}
	after, err := deviceBytesWritten(c.cluster.dir)
	return after - before, err
}

// bytesStored is bytesWritten for work that stores something. It ends the servers, so that they flush what they defer.
func (c *clusterSite) bytesStored(work func() error) (float64, error) {
	return c.bytesWritten(func() error {
		if err := work(); err != nil {
			return err
		}
		err := pause(c.ctx, c.window/10) // for the slower follower
		c.cluster.shutDown()
		return err
	})
}

// timed returns the milliseconds that work takes.
func timed(work func() error) (float64, error) {
	start := time.Now()
	err := work()
	return time.Since(start).Seconds() * 1000, err
}

// oneByOne returns work that calls do for 0 to n-1, until that fails.
func oneByOne(n int, do func(i int) error) func() error {
	return func() (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = do(i)
		}
		return err
	}
}

// atOnce returns work that calls do for 0 to n-1, each on its own goroutine.
func atOnce(n int, do func(i int) error) func() error {
	return func() error {
		errs := make([]error, n)
		var calls sync.WaitGroup
		for i := range n {
			calls.Go(func() { errs[i] = do(i) })
		}
		calls.Wait()
		return cmp.Or(errs...)
	}
}
