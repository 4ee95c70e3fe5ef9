//go:build integration

package plugins

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	sdk "github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// border keeps the payloads that begin with "drop" or "reject" from the user us. It is down when it first sees one that
// begins with "down".
type border struct{ seen *sync.Map }

func (border) Describe() sdk.Description {
	return sdk.Description{
		Name: "border", Hooks: sdk.OnDeliver, Options: noOptions, Reads: sdk.Payload | sdk.Subscriber, Effects: true,
	}
}

func (border) Open(context.Context, *option.Settings, host.Host) (sdk.Transformer, error) {
	return border{new(sync.Map)}, nil
}

func (border) Close(context.Context) error { return nil }

func (b border) Transform(_ context.Context, batch *sdk.Batch, answer *sdk.Answer) (err error) {
	for _, m := range batch.Messages {
		word, _, _ := strings.Cut(string(m.Payload), " ")
		_, again := b.seen.LoadOrStore(string(m.Payload), true)
		switch {
		case word == "drop" && batch.Subscriber == "us":
			answer.Drop()
		case word == "reject" && batch.Subscriber == "us":
			answer.Reject("not for you")
		case word == "down" && !again:
			answer.Skip()
			err = sdk.ErrUnavailable
		default:
			answer.Keep()
		}
	}
	return err
}

const borders = `
no_auth_user: app
system_account: SYS
accounts {
  SYS {}
  APP { jetstream: enabled, users: [{user: app, password: p}, {user: us, password: p}, {user: eu, password: p}] }
}
transforms: [
  { name: border, driver: border, on: deliver, subjects: "g.*.border" }
  { name: lax, driver: border, on: deliver, subjects: "g.*.lax", on_error: drop }
  { name: costly, driver: rule, on: deliver, subjects: "g.*.costly", on_error: drop,
    config { rules: [{ when: "json.items.exists(n, n < 0)", drop: true }] } }
  { name: limit, driver: ratelimit, on: deliver, subjects: "g.*.limit", config { per: subject, rate: 10, burst: 3 } }
  { name: shed, driver: ratelimit, on: deliver, subjects: "g.*.shed",
    config { per: subject, rate: 10, burst: 3, action: drop } }
]
`

// withholding is a reason for which a worker does not get a job.
type withholding struct {
	transform, word string
	personal        bool // it keeps the job from the user us for good; otherwise from everyone for a while
	filter          string
}

var withholdings = map[string]withholding{
	"drop":              {transform: "border", word: "drop", personal: true},
	"rejection":         {transform: "border", word: "reject", personal: true},
	"outage":            {transform: "border", word: "down"},
	"outage that drops": {transform: "lax", word: "down"},
	"limit":             {transform: "limit", word: "job"},
	"limit that drops":  {transform: "shed", word: "job"},
	"limit and filter":  {transform: "limit", word: "job", filter: `subject != ""`},
}

// workerKinds start a worker of the consumer C, which passes each message to take.
var workerKinds = map[string]func(s *site, nc *nats.Conn, take nats.MsgHandler){
	"push": func(s *site, nc *nats.Conn, take nats.MsgHandler) {
		_, err := nc.QueueSubscribe("to."+s.name, "workers", take)
		s.must(err)
	},
	"pull": func(s *site, nc *nats.Conn, take nats.MsgHandler) {
		pullWith(s, nc, take, `{"batch": 1000}`, time.Hour)
	},
	"single pulls": func(s *site, nc *nats.Conn, take nats.MsgHandler) {
		pullWith(s, nc, take, `{"batch": 1, "expires": 300000000}`, 300*time.Millisecond)
	},
	"no wait": func(s *site, nc *nats.Conn, take nats.MsgHandler) {
		pullWith(s, nc, take, `{"batch": 4, "no_wait": true}`, 300*time.Millisecond)
	},
}

// pullWith repeats a pull request, each time with another inbox.
func pullWith(s *site, nc *nats.Conn, take nats.MsgHandler, request string, interval time.Duration) {
	inbox := nats.NewInbox()
	_, err := nc.Subscribe(inbox+".*", take)
	s.must(err)
	poll.Until(s, func() error { // an invalid request gets a status, once the servers know of both subscriptions
		_, err := nc.Request("$JS.API.CONSUMER.MSG.NEXT."+s.name+".C", []byte("{x"), time.Second)
		return err
	})
	go func() {
		ticks := time.Tick(interval)
		for n := 0; s.ctx.Err() == nil; n++ {
			_ = nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+s.name+".C", fmt.Sprint(inbox, ".", n), []byte(request))
			select {
			case <-ticks:
			case <-s.ctx.Done():
			}
		}
	}()
}

type jobCase struct {
	retention jetstream.RetentionPolicy
	kind      string
	cause     withholding
	workers   int // of each user
}

func startWithBorders(t *testing.T, s *testcluster.Server) {
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, border{})
	s.Drivers = &drivers
	s.Settings.Config = borders + fmt.Sprintf("jetstream { store_dir: %q }\n", t.TempDir())
	s.Start()
	t.Cleanup(s.Stop)
}

func TestWithheldJobsAreNotLost(t *testing.T) {
	t.Parallel()
	t.Run("single", func(t *testing.T) {
		t.Parallel()
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		s.Settings.Standalone = true
		startWithBorders(t, s)
		runJobCases(t, s)
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		c := testcluster.Start(t, testcluster.Options{})
		servers := c.ReserveCluster("A", 3, testcluster.Settings{})
		for _, s := range servers {
			startWithBorders(t, s)
		}
		c.AwaitSuperCluster()
		runJobCases(t, servers...)
	})
}

func TestCostLimitIsNoDropEvenIfOtherFailuresAre(t *testing.T) {
	t.Parallel()
	server := testcluster.Start(t, testcluster.Options{}).Reserve()
	server.Settings.Standalone = true
	startWithBorders(t, server)
	s := newSite(t, server.Connect(), server.Connect())
	stream := s.fill(jetstream.InterestPolicy)
	c := s.consumer(jetstream.ConsumerConfig{AckWait: time.Hour})
	const small = `{"items":[1]}`
	for _, payload := range []string{"text", `{"items":[` + strings.Repeat("1,", 450_000) + `1]}`, small} {
		_, err := s.owner.Publish(s.ctx, s.subject("costly"), []byte(payload))
		s.must(err)
	}
	s.must(s.fetch(c, small)[0].DoubleAck(s.ctx))
	s.awaitPending(1)
	s.awaitMessages(stream, 1)
}

// runJobCases runs all cases at once, since they mostly wait.
func runJobCases(t *testing.T, servers ...*testcluster.Server) {
	var cases sync.WaitGroup
	defer cases.Wait()
	retentions := []jetstream.RetentionPolicy{
		jetstream.WorkQueuePolicy, jetstream.InterestPolicy, jetstream.LimitsPolicy,
	}
	running := make(chan struct{}, 24)
	for _, retention := range retentions {
		for kind := range workerKinds {
			for name, cause := range withholdings {
				if cause.filter != "" && retention == jetstream.WorkQueuePolicy {
					continue
				}
				for _, workers := range []int{1, 3} {
					running <- struct{}{}
					cases.Go(func() {
						defer func() { <-running }()
						c := jobCase{retention, kind, cause, workers}
						t.Run(fmt.Sprint(retention, "/", kind, "/", name, "/", workers), func(t *testing.T) {
							c.run(t, servers)
						})
					})
				}
			}
		}
	}
}

func (c jobCase) run(t *testing.T, servers []*testcluster.Server) {
	connect := func(user string, server int) *nats.Conn {
		nc := servers[server%len(servers)].Connect(nats.UserInfo(user, "p"))
		t.Cleanup(nc.Close)
		return nc
	}
	owner := connect("app", 0)
	s := newSite(t, owner, owner)
	s.replicas = len(servers)
	stream := s.fill(c.retention)
	c.createConsumer(s)
	var withheld, open []string
	for n := range 6 {
		withheld = append(withheld, fmt.Sprint(c.cause.word, " ", s.name, " ", n))
	}
	open = append(open, "open 1", "open 2")
	for _, payload := range append(withheld, open...) {
		_, err := s.owner.Publish(s.ctx, s.subject(c.cause.transform), []byte(payload))
		s.must(err)
	}

	var received sync.Map
	work := func(user string, server int) {
		for range c.workers {
			workerKinds[c.kind](s, connect(user, server), func(m *nats.Msg) {
				if m.Reply != "" {
					received.Store(user+": "+string(m.Data), true)
					_ = m.Ack()
				}
			})
		}
	}
	await := func(user string, payloads []string) {
		poll.Until(s, func() error {
			for _, payload := range payloads {
				if _, found := received.Load(user + ": " + payload); !found {
					return fmt.Errorf("%s has not got %q", user, payload)
				}
			}
			return nil
		})
	}
	work("us", 1)
	await("us", open)
	switch {
	case !c.cause.personal:
		await("us", withheld)
	case c.retention == jetstream.WorkQueuePolicy:
		s.awaitMessages(stream, uint64(len(withheld)))
		work("eu", 2)
		await("eu", withheld)
	}
	s.awaitPending(0)
	if c.retention != jetstream.LimitsPolicy {
		s.awaitMessages(stream, 0)
	}
}

// createConsumer leaves no room for a withheld job to use up a delivery, or to keep its place in max_ack_pending.
func (c jobCase) createConsumer(s *site) {
	config := &nats.ConsumerConfig{
		Durable: "C", AckPolicy: nats.AckExplicitPolicy, AckWait: time.Hour, MaxDeliver: 1, MaxAckPending: 4,
	}
	if c.cause.word == "down" { // it is tried again after the ack wait, which a busy machine can exceed
		config.AckWait = 500 * time.Millisecond
		config.MaxDeliver = -1
	}
	if c.kind == "push" {
		config.DeliverSubject = "to." + s.name
		config.DeliverGroup = "workers"
	}
	if c.cause.filter != "" {
		config.Metadata = map[string]string{"trellis.filter": c.cause.filter}
	}
	js, err := s.owner.Conn().JetStream(nats.MaxWait(testcluster.Patience))
	s.must(err)
	_, err = js.AddConsumer(s.name, config)
	s.must(err)
}
