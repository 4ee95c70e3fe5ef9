//go:build integration

package plugins

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	sdk "github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// judge decides by the first word of a payload: drop, reject, split, fail (always) or flaky (fails once). It masks
// messages with the header Secret, and appends "|seen" to all others.
type judge struct{ failed *sync.Map }

var noOptions = option.NewTable()

func (judge) Describe() sdk.Description {
	return sdk.Description{
		Name: "judge", Hooks: sdk.OnDeliver | sdk.OnExport, Options: noOptions, Expansion: 2,
		Reads: sdk.Header | sdk.Payload, Writes: sdk.Payload,
		Effects: true, // so that a failed message is not offered again at once
	}
}

func (judge) Open(context.Context, *option.Settings, host.Host) (sdk.Transformer, error) {
	return judge{new(sync.Map)}, nil
}

func (judge) Close(context.Context) error { return nil }

func (j judge) Transform(_ context.Context, batch *sdk.Batch, answer *sdk.Answer) (err error) {
	with := func(text string) sdk.Change { return sdk.Change{}.WithPayload([]byte(text)) }
	for _, m := range batch.Messages {
		text := string(m.Payload)
		word, _, _ := strings.Cut(text, " ")
		if word == "flaky" {
			if _, again := j.failed.LoadOrStore(text, true); !again {
				word = "fail"
			}
		}
		switch {
		case word == "drop":
			answer.Drop()
		case word == "reject":
			answer.Reject("not for you")
		case word == "split":
			answer.Replace(with(text+"/1"), with(text+"/2"))
		case word == "fail":
			answer.Skip()
			err = errors.New("failed as asked")
		case strings.Contains(string(m.Header), "Secret: "):
			answer.Replace(with("masked"))
		default:
			answer.Replace(with(text + "|seen"))
		}
	}
	return err
}

const (
	judgeOnDeliver = `
transforms: [ { name: judge, driver: judge, on: deliver, subjects: ["g.>", "$KV.>"] }
  { name: hide, driver: rule, on: deliver, subjects: "$KV.*.hidden.*", config { rules: [{ drop: true }] } } ]
`
	accounts = `
no_auth_user: app
system_account: SYS
accounts {
  SYS {}
  APP { jetstream: enabled, users: [{user: app, password: p}], exports: [
    {service: "$JS.API.>", response_type: stream}, {service: "$JS.ACK.>"}, {service: "$JS.FC.>"},
    {stream: "_INBOX.>"}] }
  GUEST { users: [{user: guest, password: p}], imports: [
    {service: {account: APP, subject: "$JS.API.>"}}, {service: {account: APP, subject: "$JS.ACK.>"}},
    {service: {account: APP, subject: "$JS.FC.>"}}, {stream: {account: APP, subject: "_INBOX.>"}}] }
}
`
)

// site is a place to store messages, and a reader somewhere else.
type site struct {
	*testing.T
	ctx      context.Context
	owner    jetstream.JetStream
	reader   jetstream.JetStream
	replicas int
	name     string // of the test's stream, which captures "g.<name>.>"
}

func startWithJudge(t *testing.T, s *testcluster.Server, config string, storing bool) {
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, judge{}, splitter{})
	s.Drivers, s.Settings.Config = &drivers, config
	if storing {
		s.Settings.Config += fmt.Sprintf("\njetstream { store_dir: %q }\n", t.TempDir())
	}
	s.Start()
}

func startInProcess(t *testing.T, config string) *testcluster.Server {
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Settings.Standalone = true
	startWithJudge(t, s, config, true)
	t.Cleanup(s.Stop)
	return s
}

// everywhere runs the tests with a reader at each kind of place.
func everywhere(t *testing.T, tests map[string]func(*site)) {
	run := func(t *testing.T, place string, owner, reader *nats.Conn, replicas int) {
		for name, test := range tests {
			t.Run(place+"/"+name, func(t *testing.T) {
				t.Parallel()
				s := newSite(t, owner, reader)
				s.replicas = replicas
				test(s)
			})
		}
	}
	t.Run("single", func(t *testing.T) {
		t.Parallel()
		s := startInProcess(t, accounts+judgeOnDeliver)
		run(t, "local", s.Connect(), s.Connect(), 1)
		run(t, "import", s.Connect(), s.Connect(nats.UserInfo("guest", "p")), 1)
	})
	t.Run("leaf", func(t *testing.T) { // only the leaf node has the transform
		t.Parallel()
		c := testcluster.Start(t, testcluster.Options{})
		hub, leaf := c.Reserve(), c.Reserve()
		hub.Settings.Standalone, leaf.Settings.Standalone = true, true
		address := hub.ReserveLeafAddr()
		startWithJudge(t, hub, accounts+fmt.Sprintf(`default_js_domain: { APP: "" }
			leafnodes { listen: %q, authorization { timeout: "1h" } }`, address), true)
		t.Cleanup(hub.Stop)
		startWithJudge(t, leaf, judgeOnDeliver+fmt.Sprintf(`default_js_domain: { "$G": "" }
			leafnodes { remotes: [{ url: "nats://app:p@%s", first_info_timeout: "30s" }] }`, address), false)
		leaf.AwaitLeafs(1)
		run(t, "reader", hub.Connect(), leaf.Connect(), 1)
	})
	t.Run("supercluster", func(t *testing.T) {
		t.Parallel()
		c := testcluster.Start(t, testcluster.Options{})
		near := c.ReserveCluster("A", 3, testcluster.Settings{})
		far := c.ReserveCluster("B", 1, testcluster.Settings{Gateways: []string{testcluster.Remote(near...)}})[0]
		for _, s := range c.Servers {
			startWithJudge(t, s, accounts+judgeOnDeliver, s != far)
		}
		for _, s := range c.Servers {
			t.Cleanup(s.Stop)
		}
		c.AwaitSuperCluster()
		run(t, "route", near[0].Connect(), near[1].Connect(), 3)
		run(t, "gateway", near[0].Connect(), far.Connect(), 1)
	})
}

func newSite(t *testing.T, owner, reader *nats.Conn) *site {
	ctx, cancel := context.WithTimeout(t.Context(), 2*testcluster.Patience)
	t.Cleanup(cancel)
	s := &site{T: t, ctx: ctx, replicas: 1, name: strings.NewReplacer("/", "_", " ", "_").Replace(t.Name())}
	var err error
	s.owner, err = jetstream.New(owner, jetstream.WithDefaultTimeout(natsgo.Patience))
	s.must(err)
	s.reader, err = jetstream.New(reader, jetstream.WithDefaultTimeout(natsgo.Patience))
	s.must(err)
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) subject(last string) string { return "g." + s.name + "." + last }

// create adds a stream, and waits until the reader's server can reach it.
func (s *site) create(config jetstream.StreamConfig) (stream jetstream.Stream) {
	s.Helper()
	config.Storage, config.Replicas = jetstream.MemoryStorage, s.replicas
	poll.Until(s, func() (err error) {
		stream, err = s.owner.CreateStream(s.ctx, config)
		return err
	})
	poll.Until(s, func() error {
		_, err := s.reader.Stream(s.ctx, config.Name)
		return err
	})
	return stream
}

// fill creates the test's stream with these payloads.
func (s *site) fill(retention jetstream.RetentionPolicy, payloads ...string) jetstream.Stream {
	s.Helper()
	stream := s.create(jetstream.StreamConfig{
		Name: s.name, Subjects: []string{s.subject(">")}, Retention: retention, AllowDirect: true,
	})
	var acks []jetstream.PubAckFuture
	for i, payload := range payloads {
		ack, err := s.owner.PublishAsync(s.subject(fmt.Sprint(i+1)), []byte(payload))
		s.must(err)
		acks = append(acks, ack)
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			s.Fatal(err)
		}
	}
	return stream
}
