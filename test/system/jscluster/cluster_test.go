//go:build integration

package jscluster

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/storage-drivers/sql/mysql"
	"github.com/trellismq/trellis/storage-drivers/sql/postgres"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// maxClusters limits the tests that run at a time. Their servers share this process's scheduler, and with too many of
// them a handshake or an election outlasts its timeout. The race detector multiplies the work of each.
var maxClusters = testsize.ForRace(8, 3)

func TestMain(m *testing.M) {
	flag.Parse()
	chosen := false
	flag.Visit(func(f *flag.Flag) { chosen = chosen || f.Name == "test.parallel" })
	if !chosen {
		if err := flag.Set("test.parallel", strconv.Itoa(maxClusters)); err != nil {
			panic(err)
		}
	}
	os.Exit(server.Main(m))
}

const accounts = `
accounts {
  APP { jetstream: enabled, users: [{user: app, password: app}] }
  OTHER { jetstream: enabled, users: [{user: other, password: other}] }
  SMALL { jetstream { max_file: 30000, max_mem: 0, max_streams: 2 }, users: [{user: small, password: small}] }
  SYS { users: [{user: sys, password: sys}] }
}
system_account: SYS
`

// cluster is a set of JetStream servers in this process. Each has the tag "at:" and its name.
type cluster struct {
	*testcluster.Cluster
	t *testing.T
}

// reserveCluster returns configured servers that are not started. extra is added to each configuration.
// Their directories stand for persistent volumes, even if they are in memory.
func reserveCluster(t *testing.T, size int, extra ...string) *cluster {
	t.Helper()
	dir := t.TempDir() // removed after the servers have stopped
	c := &cluster{testcluster.Start(t, testcluster.Options{}), t}
	var routes []string
	for range size {
		routes = append(routes, c.Reserve().RouteURL())
	}
	for _, s := range c.Servers {
		s.Drivers = new(testcluster.Drivers(sqlite.Driver{}, postgres.Driver{}, mysql.Driver{}))
		s.Settings = testcluster.Settings{Routes: routes, Config: fmt.Sprintf(
			"jetstream { store_dir: %q, lost_volume: wait }\nserver_tags: [%q]\n%s%s",
			dir+"/"+s.Name, "at:"+s.Name, accounts, strings.Join(extra, "\n"))}
	}
	return c
}

func startCluster(t *testing.T, size int) *cluster {
	t.Helper()
	return reserveCluster(t, size).start()
}

func (c *cluster) start() *cluster {
	c.t.Helper()
	for _, s := range c.Servers {
		s.Start()
	}
	if len(c.Servers) > 1 {
		c.AwaitMesh()
	}
	c.awaitHealthy()
	return c
}

// awaitHealthy waits until all servers pass their health check and vote in the meta group.
func (c *cluster) awaitHealthy() {
	c.t.Helper()
	for _, s := range c.Servers {
		sys := connect(c.t, s, "sys")
		poll.Until(c.t, func() error {
			if h := sys.healthz(s); h.Status != "ok" {
				return fmt.Errorf("%s: %s", s.Name, h.Error)
			}
			return nil
		})
		sys.nc.Close()
	}
	c.awaitVoters()
}

// awaitVoters waits until every server with JetStream is a current voter of the meta group. All must be running.
func (c *cluster) awaitVoters() {
	c.t.Helper()
	voters := slices.DeleteFunc(slices.Clone(c.Servers), func(s *testcluster.Server) bool {
		return s.Replication() == nil
	})
	poll.Until(c.t, func() error {
		for _, s := range voters {
			meta := s.Replication().Meta
			status := meta.Status()
			learner := func(m consensus.MemberStatus) bool { return !m.Voter }
			if !meta.Current() || len(status.Members) != len(voters) ||
				slices.ContainsFunc(status.Members, learner) {
				return fmt.Errorf("%s sees %+v", s.Name, status)
			}
		}
		return nil
	})
}

func (c *cluster) named(name string) *testcluster.Server {
	c.t.Helper()
	i := slices.IndexFunc(c.Servers, func(s *testcluster.Server) bool { return s.Name == name })
	if i < 0 {
		c.t.Fatalf("no server is named %q", name)
	}
	return c.Servers[i]
}

// except returns the servers that have none of the names.
func (c *cluster) except(names ...string) []*testcluster.Server {
	return slices.DeleteFunc(slices.Clone(c.Servers), func(s *testcluster.Server) bool {
		return slices.Contains(names, s.Name)
	})
}

// isolate cuts all routes of a server, and returns the function that heals them.
func (c *cluster) isolate(s *testcluster.Server) (heal func()) {
	for _, other := range c.except(s.Name) {
		c.Link(s, other).Cut()
	}
	return func() {
		for _, other := range c.except(s.Name) {
			c.Link(s, other).Heal()
		}
	}
}

// client is a connection with helpers that fail the test.
type client struct {
	jetstream.JetStream
	t   *testing.T
	ctx context.Context
	nc  *nats.Conn
	// server is nil if the client is connected to a child process.
	server  *testcluster.Server
	cluster *cluster // nil unless it comes from cluster.run
}

func connect(t *testing.T, s *testcluster.Server, user string) *client {
	t.Helper()
	c := dial(t, s.URL(), user, s.Dialer())
	c.server = s
	return c
}

func dial(t *testing.T, url, user string, options ...nats.Option) *client {
	t.Helper()
	options = append(options, nats.UserInfo(user, user), nats.NoReconnect(), nats.Timeout(testcluster.Patience))
	nc, err := vnet.Connect(url, options...)
	check(t, err)
	t.Cleanup(nc.Close)
	return newClient(t, nc)
}

func newClient(t *testing.T, nc *nats.Conn) *client {
	t.Helper()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(testcluster.Patience))
	check(t, err)
	return &client{JetStream: js, t: t, ctx: t.Context(), nc: nc}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// call sends a request below $JS.API, decodes the response into a value that may be nil, and returns its error.
func (c *client) call(operation, body string, into any) *api.Error {
	c.t.Helper()
	m, err := c.nc.Request("$JS.API."+operation, []byte(body), testcluster.Patience)
	if err != nil {
		c.t.Fatalf("%s: %v", operation, err)
	}
	var head api.Response
	check(c.t, json.Unmarshal(m.Data, &head))
	if into != nil {
		check(c.t, json.Unmarshal(m.Data, into))
	}
	return head.Error
}

// must is call for a request that succeeds. Like any client, it asks again while there is no leader.
func (c *client) must(operation, body string, into any) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		switch err := c.call(operation, body, into); {
		case err == nil:
			return nil
		case !errors.Is(err, api.ErrClusterNotAvailable):
			c.t.Fatalf("%s %s: %d %v", operation, body, err.Code, err)
		}
		return fmt.Errorf("%s: no leader", operation)
	})
}

// refused expects an error code, and the description unless that is empty.
func (c *client) refused(operation, body string, code int, description string) {
	c.t.Helper()
	err := c.call(operation, body, nil)
	if err == nil {
		c.t.Fatalf("%s %s succeeded, want error %d", operation, body, code)
	} else if err.Code != code || description != "" && err.Description != description {
		c.t.Fatalf("%s %s: got %d %q, want %d %q", operation, body, err.Code, err, code, description)
	}
}

// streamConfig returns the JSON of a stream on the subjects below its name. more begins with a comma.
func streamConfig(name string, replicas int, more string) string {
	return fmt.Sprintf(`{"name":%q,"subjects":["%s.>"],"num_replicas":%d%s}`, name, name, replicas, more)
}

func on(server string) string { return `,"placement":{"tags":["at:` + server + `"]}` }

// create creates a stream and waits until all its replicas are current.
func (c *client) create(name string, replicas int, more string) *api.StreamInfo {
	c.t.Helper()
	c.must("STREAM.CREATE."+name, streamConfig(name, replicas, more), nil)
	return c.settled(name)
}

func (c *client) info(stream string) *api.StreamInfo {
	c.t.Helper()
	info := new(api.StreamInfo)
	c.must("STREAM.INFO."+stream, "", info)
	return info
}

// awaitInfo waits until a stream's info meets a condition.
func (c *client) awaitInfo(stream, what string, ok func(*api.StreamInfo) bool) (info *api.StreamInfo) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		info = new(api.StreamInfo)
		if err := c.call("STREAM.INFO."+stream, "", info); err != nil {
			return fmt.Errorf("waiting for %s of %s: %w", what, stream, err)
		}
		if !ok(info) {
			block, _ := json.Marshal(info.Cluster)
			return fmt.Errorf("waiting for %s of %s: %+v %s", what, stream, info.State, block)
		}
		return nil
	})
	return info
}

// settled waits until a stream has a leader and all its replicas, and these are current.
func (c *client) settled(stream string) *api.StreamInfo {
	c.t.Helper()
	return c.awaitInfo(stream, "current replicas", func(info *api.StreamInfo) bool {
		block := info.Cluster
		if block.Group == nil {
			return info.Config.Replicas == 1
		}
		for _, peer := range block.Replicas {
			if !peer.Current {
				return false
			}
		}
		return block.Leader != "" && block.Desired == nil && len(block.Replicas) == info.Config.Replicas-1
	})
}

func (c *client) awaitMessages(stream string, n uint64) {
	c.t.Helper()
	c.awaitInfo(stream, fmt.Sprint(n, " messages"), func(info *api.StreamInfo) bool { return info.State.Messages == n })
}

// servers returns the sorted names in a cluster block.
func servers(block *api.ClusterInfo) []string {
	names := []string{block.Leader}
	if block.Group != nil {
		for _, peer := range block.Replicas {
			names = append(names, peer.Name)
		}
	}
	slices.Sort(names)
	return names
}

// fromLeader reports whether the info of a replicated stream comes from its leader, which then has its subscriptions.
// A former leader that is still resigning can name its successor before that.
func fromLeader(info *api.StreamInfo) bool {
	return info.Cluster.Group != nil && !info.Cluster.LeaderSince.IsZero()
}

// stepDown moves a stream's leadership, and returns the new leader.
func (c *client) stepDown(stream string) string {
	c.t.Helper()
	old := c.settled(stream).Cluster.Leader
	next := old
	for attempts := 0; next == old; attempts++ { // on a starved machine, the old leader can win a later election
		if attempts == 3 {
			c.t.Fatalf("%s still leads %s", old, stream)
		}
		c.must("STREAM.LEADER.STEPDOWN."+stream, "", nil)
		next = c.awaitInfo(stream, "a leader", fromLeader).Cluster.Leader
	}
	if c.cluster != nil {
		c.awaitSubscriptionsOf(c.cluster.named(next))
	}
	return next
}

// awaitSubscriptionsOf waits until the client's server knows the subscriptions that another one has now.
func (c *client) awaitSubscriptionsOf(s *testcluster.Server) {
	c.t.Helper()
	other := connect(c.t, s, "app")
	defer other.nc.Close()
	marker := other.subscribe(nats.NewInbox()).Subject
	poll.Until(c.t, func() error {
		if !c.server.Node().Broker().Listens("APP", marker, "") {
			return fmt.Errorf("%s has not heard from %s", c.server.Name, s.Name)
		}
		return nil
	})
}

// tryPublish stores a message whose body is its ID. It repeats the attempt until a leader stores or refuses it.
func (c *client) tryPublish(subject, id string) (*jetstream.PubAck, error) {
	deadline := time.Now().Add(testcluster.Patience)
	for {
		ctx, cancel := context.WithTimeout(c.ctx, time.Second)
		ack, err := c.Publish(ctx, subject, []byte(id), jetstream.WithMsgID(id),
			jetstream.WithRetryWait(10*time.Millisecond))
		cancel()
		refusal := new(jetstream.APIError)
		refused := errors.As(err, &refusal) && !isLeaderless(err)
		if err == nil || refused || c.ctx.Err() != nil || time.Now().After(deadline) {
			return ack, err
		}
	}
}

// publish stores the messages numbered from first to last, and expects them at those sequences.
func (c *client) publish(stream string, first, last uint64) {
	c.t.Helper()
	for n := first; n <= last; n++ {
		ack, err := c.tryPublish(stream+".x", strconv.FormatUint(n, 10))
		if err != nil || ack.Sequence != n {
			c.t.Fatalf("message %d of %s: %+v, %v", n, stream, ack, err)
		}
	}
}

// publishDuring stores messages from first on while an action runs and somewhat longer, and returns the last sequence.
func (c *client) publishDuring(stream string, first uint64, action func()) (last uint64) {
	c.t.Helper()
	stop, failure := make(chan struct{}), make(chan error, 1)
	go func() {
		pause := 2 * time.Millisecond // grows, because a long action mostly waits
		for n, left := first, 5; left > 0; n++ {
			if ack, err := c.tryPublish(stream+".x", strconv.FormatUint(n, 10)); err != nil || ack.Sequence != n {
				failure <- fmt.Errorf("message %d: %+v, %v", n, ack, err)
				return
			}
			last = n
			select {
			case <-stop:
				left--
			case <-time.After(pause):
				pause = min(pause+pause/8, testsize.Pick(50*time.Millisecond, 2*time.Millisecond))
			}
		}
		failure <- nil
	}()
	action()
	close(stop)
	check(c.t, <-failure)
	return last
}

// expectMessages reads a stream that publish has filled.
func (c *client) expectMessages(stream string, last uint64) {
	c.t.Helper()
	if state := c.info(stream).State; state.Messages != last || state.LastSeq != last {
		c.t.Fatalf("%s has %+v, want %d messages", stream, state, last)
	}
	reader, err := c.OrderedConsumer(c.ctx, stream, jetstream.OrderedConsumerConfig{})
	check(c.t, err)
	messages, err := reader.Messages()
	check(c.t, err)
	defer messages.Stop()
	for n := uint64(1); n <= last; n++ {
		m, err := messages.Next(jetstream.NextMaxWait(testcluster.Patience))
		check(c.t, err)
		if string(m.Data()) != strconv.FormatUint(n, 10) {
			c.t.Fatalf("message %d of %s is %q", n, stream, m.Data())
		}
	}
}

func (c *client) subscribe(subject string) *nats.Subscription {
	c.t.Helper()
	sub, err := c.nc.SubscribeSync(subject)
	check(c.t, err)
	check(c.t, c.nc.Flush())
	return sub
}

func (c *client) next(sub *nats.Subscription) *nats.Msg {
	c.t.Helper()
	m, err := sub.NextMsg(testcluster.Patience)
	check(c.t, err)
	return m
}

// monitor sends a system request to one server.
func (c *client) monitor(s *testcluster.Server, endpoint, body string, into any) {
	c.t.Helper()
	var m *nats.Msg
	poll.Until(c.t, func() (err error) { // a server that has just started may not be known yet
		m, err = c.nc.Request("$SYS.REQ.SERVER."+s.ID()+"."+endpoint, []byte(body), testcluster.Patience)
		return err
	})
	check(c.t, json.Unmarshal(m.Data, &struct{ Data any }{into}))
}

func (c *client) healthz(s *testcluster.Server) (h monitor.Healthz) {
	c.t.Helper()
	c.monitor(s, "HEALTHZ", "", &h)
	return h
}

func (c *client) jsz(s *testcluster.Server) (z monitor.Jsz) {
	c.t.Helper()
	c.monitor(s, "JSZ", "", &z)
	return z
}

// awaitStored waits until a server holds a number of streams and messages.
func (c *client) awaitStored(s *testcluster.Server, streams int, messages uint64) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		if z := c.jsz(s); z.Streams != streams || z.Messages != messages {
			return fmt.Errorf("%s has %d streams and %d messages, want %d and %d",
				s.Name, z.Streams, z.Messages, streams, messages)
		}
		return nil
	})
}

// acknowledge expects a consumer to deliver exactly the messages after done, and confirms each up to last.
func (c *client) acknowledge(stream, name string, done, last uint64) uint64 {
	c.t.Helper()
	var consumer jetstream.Consumer
	poll.Until(c.t, func() (err error) {
		consumer, err = c.Consumer(c.ctx, stream, name)
		return err
	})
	for done < last {
		batch, err := consumer.Fetch(int(min(last-done, 1000)), jetstream.FetchMaxWait(testcluster.Patience))
		check(c.t, err)
		before := done
		for m := range batch.Messages() {
			if done++; string(m.Data()) != strconv.FormatUint(done, 10) {
				c.t.Fatalf("got message %s, want %d", m.Data(), done)
			}
			check(c.t, m.DoubleAck(c.ctx))
		}
		if done == before {
			c.t.Fatalf("no message after %d: %v", done, batch.Error())
		}
	}
	return done
}

// lead makes a server the leader of a stream.
func (c *client) lead(stream, server string) {
	c.t.Helper()
	if c.settled(stream).Cluster.Leader != server {
		c.must("STREAM.LEADER.STEPDOWN."+stream, `{"placement":{"preferred":"`+server+`"}}`, nil)
	}
}

// leadWhenReady is lead for a server that may not accept a leadership yet, as the released program does for a moment
// after it is healthy.
func (c *client) leadWhenReady(stream, server string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		if c.settled(stream).Cluster.Leader == server {
			return nil
		}
		err := c.call("STREAM.LEADER.STEPDOWN."+stream, `{"placement":{"preferred":"`+server+`"}}`, nil)
		if err != nil {
			return err
		}
		return nil
	})
}
