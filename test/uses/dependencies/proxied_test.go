//go:build unix

package dependencies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// In these tests each server reaches its database through a TCP proxy, while clients publish numbered messages. From
// the first failure until the store serves again, such messages wait. So each must be stored once, and in its order.

// proxiedCell is one outage behind the proxies.
type proxiedCell struct {
	store     string // postgres, mysql, or postgres in a plugin
	event     proxyEvent
	length    time.Duration
	roundTrip time.Duration
	servers   int
}

// proxyEvent is what the proxies do.
type proxyEvent struct {
	name       string
	begin, end func(*relay.Faulty)
	// ownerOnly says that only the proxy of the store's owner fails. It stays so, and end is nil.
	ownerOnly bool
	// isPrompt says that a JetStream publish gets its error without waiting for the database.
	isPrompt bool
	// limit is when writes must have resumed, counted from the last change of a proxy.
	limit time.Duration
}

var (
	restartsBehindProxy = proxyEvent{
		name: "restarts behind a TCP proxy", begin: (*relay.Faulty).HangUp, end: (*relay.Faulty).Restore,
		isPrompt: true, limit: 10 * time.Second,
	}
	failsOverBehindProxy = proxyEvent{
		name: "fails over behind a TCP proxy", begin: (*relay.Faulty).Drop, limit: 10 * time.Second,
		end: func(f *relay.Faulty) {
			f.Forget()
			f.Restore()
		},
	}
	silentForOwner = proxyEvent{
		name: "is silent for the owner", begin: (*relay.Faulty).Drop, ownerOnly: true, limit: 15 * time.Second,
	}
	refusesOwner = proxyEvent{
		name: "refuses the owner", begin: (*relay.Faulty).HangUp, ownerOnly: true, limit: 15 * time.Second,
	}
)

func proxiedCells() (cells []proxiedCell) {
	const near, far = 0, 60 * time.Millisecond
	for _, event := range []proxyEvent{restartsBehindProxy, failsOverBehindProxy} {
		for _, servers := range []int{1, 3} {
			for _, length := range []time.Duration{2 * time.Second, 6 * time.Second, 14 * time.Second} {
				cells = append(cells, proxiedCell{"postgres", event, length, near, servers},
					proxiedCell{"postgres", event, length, far, servers})
			}
			cells = append(cells, proxiedCell{"mysql", event, 6 * time.Second, near, servers},
				proxiedCell{"postgres in a plugin", event, 6 * time.Second, near, servers})
		}
	}
	for _, event := range []proxyEvent{silentForOwner, refusesOwner} {
		cells = append(cells, proxiedCell{"postgres", event, 0, near, 3},
			proxiedCell{"postgres", event, 0, 70 * time.Millisecond, 3},
			proxiedCell{"mysql", event, 0, near, 3}, proxiedCell{"postgres in a plugin", event, 0, near, 3})
	}
	return cells
}

func (p proxiedCell) String() string {
	name := fmt.Sprintf("%s/%s/%d servers/%v away", p.store, p.event.name, p.servers, p.roundTrip)
	if p.length > 0 {
		name += fmt.Sprint("/for ", p.length)
	}
	return name
}

func TestWorkIsKeptBehindAProxy(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for _, cell := range proxiedCells() {
		t.Run(cell.String(), func(t *testing.T) {
			t.Parallel()
			compareWithReleases(t, cell.event.limit, byMedians, cell.measure)
		})
	}
}

// startDatabase returns the socket of a new database.
func (p proxiedCell) startDatabase(t *testing.T) string {
	if p.store == "mysql" {
		db := testdb.Start(t, dbserver.MariaDB, "innodb-buffer-pool-size=32M")
		must(t, db.Execute(t.Context(), "CREATE USER app@localhost", "GRANT ALL ON *.* TO app@localhost"))
		_, socket, _ := strings.Cut(strings.TrimSuffix(db.DSN, ")/test"), "(")
		return socket
	}
	return postgresFolder(testdb.Start(t, dbserver.Postgres, "shared_buffers=16MB")) + "/.s.PGSQL.5432"
}

// start starts the database, the servers with the default timeout, and a proxy for each server by its name.
func (p proxiedCell) start(t *testing.T, release string) (*cluster, map[string]*relay.Faulty) {
	distance, err := relay.Start(p.startDatabase(t), p.roundTrip)
	must(t, err)
	t.Cleanup(distance.Close)
	proxies := make(map[string]*relay.Faulty)
	plugin := ""
	if p.store == "postgres in a plugin" {
		plugin = cmp.Or(release, server.Binary(t))
	}
	d := storeAt(plugin, func(b *broker) string {
		return hostsOf(proxies[b.name]) + " user=trellis dbname=postgres sslmode=disable"
	})
	if p.store == "mysql" {
		d.config = func(b *broker) string {
			return fmt.Sprintf(`storage { main { driver: mysql, dsn: "app@tcp(%s)/test" } }`, proxies[b.name].Addr)
		}
	}
	d.release = release
	d.load = new(workload)
	c := newCluster(t, d, p.servers)
	for _, b := range c.brokers {
		b.timeout = 30 * time.Second
		proxies[b.name] = relay.NewFaulty(t, distance.Addr())
	}
	c.start()
	return c, proxies
}

func (p proxiedCell) measure(t *testing.T, release string) outcome {
	c, proxies := p.start(t, release)
	load, owner := c.dependency.load, c.leader()
	defer load.giveUp()
	traffic := startNumberedTraffic(load)
	time.Sleep(time.Second)
	if p.event.ownerOnly {
		p.event.begin(proxies[owner.name])
	} else {
		for _, proxy := range proxies {
			p.event.begin(proxy)
		}
		p.lasts(c, traffic)
		for _, proxy := range proxies {
			p.event.end(proxy)
		}
	}
	load.timeResumption()
	resumed := load.resumption()
	time.Sleep(time.Second) // in which new messages could overtake those that have waited
	traffic.stop()
	dropped, disorder := traffic.audit(c)
	if release != "" {
		return outcome{dropped, resumed}
	}
	if len(dropped) > 0 || disorder != nil {
		t.Errorf("dropped: %v; order: %v\n%s", dropped, disorder, owner.Stderr())
	}
	if !p.event.ownerOnly && strings.Contains(owner.Stderr(), "leaving it to other servers") {
		t.Errorf("an outage for all servers has caused a handover:\n%s", owner.Stderr())
	}
	return outcome{dropped, resumed}
}

// lasts lets the time of the outage pass. Meanwhile this build must serve subscribers, and refuse JetStream publishes.
func (p proxiedCell) lasts(c *cluster, traffic *numberedTraffic) {
	end := time.Now().Add(p.length)
	defer func() { time.Sleep(time.Until(end)) }()
	if c.dependency.release != "" {
		return
	}
	time.Sleep(p.length / 2)
	sent := traffic.plain.Load()
	c.eventually(func() error {
		if received := traffic.received.Load(); received < sent {
			return fmt.Errorf("the subscriber has %d of %d messages", received, sent)
		}
		return nil
	})
	if !p.event.isPrompt {
		return
	}
	for _, client := range c.dependency.load.clients {
		_, err := client.Publish(c.t.Context(), "work.refused", nil, jetstream.WithRetryAttempts(0))
		if refusal, ok := errors.AsType[*jetstream.APIError](err); !ok || refusal.ErrorCode != 10077 {
			c.t.Errorf("a JetStream publish during the outage: %v", err)
		}
	}
}

// numberedTraffic has a NATS client and an MQTT device on each server publish four numbered messages a second.
type numberedTraffic struct {
	stop     func()
	sent     sync.Map     // the subject of a publisher to the number of its messages
	plain    atomic.Int64 // messages of the NATS clients
	received atomic.Int64 // those of them that a subscriber has got
}

func startNumberedTraffic(load *workload) *numberedTraffic {
	t, n := load.cluster.t, new(numberedTraffic)
	watcher := load.clients[len(load.clients)-1].Conn()
	must(t, errorOf(watcher.Subscribe("work.plain.*", func(*nats.Msg) { n.received.Add(1) })))
	for _, client := range load.clients {
		load.cluster.eventually(func() error { // until this server knows the subscriber
			before := n.received.Load()
			must(t, client.Conn().Publish("work.plain.hello", nil))
			time.Sleep(100 * time.Millisecond)
			if n.received.Load() == before {
				return errors.New("the subscriber gets nothing")
			}
			return nil
		})
	}
	n.plain.Store(n.received.Load())
	ctx, cancel := context.WithCancel(t.Context())
	var publishers sync.WaitGroup
	n.stop = func() {
		cancel()
		publishers.Wait()
	}
	publish := func(subject string, send func(number string) error) {
		for number := 1; wait.Sleep(ctx, 250*time.Millisecond); number++ {
			if err := send(strconv.Itoa(number)); err != nil {
				t.Errorf("%s, message %d: %v", subject, number, err)
			}
			n.sent.Store(subject, number)
		}
	}
	for i, client := range load.clients {
		plain, topic := fmt.Sprint("work.plain.", i), fmt.Sprint("work/mqtt/", i)
		publishers.Go(func() {
			publish(plain, func(number string) error {
				n.plain.Add(1)
				return client.Conn().Publish(plain, []byte(number))
			})
		})
		publishers.Go(func() {
			publish(strings.ReplaceAll(topic, "/", "."), func(number string) error {
				return awaitToken(load.waiting, client.device.Publish(topic, 1, false, number))
			})
		})
	}
	return n
}

// audit counts the missing messages by protocol, and reports those that are stored twice or out of order.
func (n *numberedTraffic) audit(c *cluster) (dropped map[string]int, disorder error) {
	stored := make(map[string][]int)
	next := uint64(1)
	c.eventually(func() error {
		ctx := c.t.Context()
		stream, err := c.dependency.load.clients[0].Stream(ctx, "WORK")
		if err != nil {
			return err
		}
		reader, err := stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{
			DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: next,
		})
		if err != nil {
			return err
		}
		messages, err := reader.Messages()
		if err != nil {
			return err
		}
		defer messages.Stop()
		for {
			m, err := messages.Next(jetstream.NextMaxWait(attempt))
			if err != nil && next <= stream.CachedInfo().State.LastSeq {
				return err
			}
			if err != nil { // no further message has come
				return nil
			}
			position, err := m.Metadata()
			must(c.t, err)
			next = position.Sequence.Stream + 1
			number, _ := strconv.Atoi(string(m.Data())) // other messages are not counted
			stored[m.Subject()] = append(stored[m.Subject()], number)
		}
	})
	dropped = make(map[string]int)
	for subject, sent := range n.sent.Range {
		numbers, protocol := stored[subject.(string)], strings.Split(subject.(string), ".")[1]
		if protocol == "mqtt" && len(c.brokers) == 1 {
			// MQTT's own stream is in the database too. The device gets no PUBACK, and sends that message again.
			numbers = slices.Compact(numbers)
		}
		for i := 1; i < len(numbers); i++ {
			if numbers[i] <= numbers[i-1] {
				disorder = errors.Join(disorder, fmt.Errorf("%s has %d after %d", subject, numbers[i], numbers[i-1]))
			}
		}
		if missing := sent.(int) - len(numbers); missing > 0 {
			dropped[protocol] += missing
		}
	}
	return dropped, disorder
}
