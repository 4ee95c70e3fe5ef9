//go:build integration

package plugins

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	sdk "github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// censor replaces the pins 1 and 2 in headers and payloads with 0, for everyone or for the user "app".
type censor struct{ perUser bool }

func (c censor) Describe() sdk.Description {
	d := sdk.Description{
		Name: "censor", Hooks: sdk.OnDeliver | sdk.OnExport, Options: noOptions,
		Reads: sdk.Header | sdk.Payload, Writes: sdk.Header | sdk.Payload,
	}
	if c.perUser {
		d.Name = "usercensor"
		d.Reads |= sdk.Subscriber
	}
	return d
}

func (c censor) Open(context.Context, *option.Settings, host.Host) (sdk.Transformer, error) {
	return c, nil
}

func (censor) Close(context.Context) error { return nil }

func (c censor) Transform(_ context.Context, batch *sdk.Batch, answer *sdk.Answer) error {
	for _, m := range batch.Messages {
		if c.perUser && batch.Subscriber != "app" {
			answer.Keep()
			continue
		}
		hide := strings.NewReplacer("Pin: 1", "Pin: 0", "Pin: 2", "Pin: 0",
			`"pin":1`, `"pin":0`, `"pin":2`, `"pin":0`).Replace
		header, payload := hide(string(m.Header)), hide(string(m.Payload))
		answer.Replace(sdk.Change{}.WithHeader([]byte(header)).WithPayload([]byte(payload)))
	}
	return nil
}

// mover renames the member "pin", and changes the subject.
type mover struct{ censor }

func (mover) Describe() sdk.Description {
	return sdk.Description{
		Name: "mover", Hooks: sdk.OnDeliver, Options: noOptions,
		Reads: sdk.Payload, Writes: sdk.Payload | sdk.Subject,
	}
}

func (m mover) Open(context.Context, *option.Settings, host.Host) (sdk.Transformer, error) {
	return m, nil
}

func (mover) Transform(_ context.Context, batch *sdk.Batch, answer *sdk.Answer) error {
	for _, m := range batch.Messages {
		moved := strings.ReplaceAll(string(m.Payload), "pin", "code")
		answer.Replace(sdk.Change{}.WithSubject([]byte("elsewhere")).WithPayload([]byte(moved)))
	}
	return nil
}

const forConsumers = `
	{ name: judge, driver: judge, on: consumer, subjects: ">", accounts: APP }
	{ name: mover, driver: mover, on: consumer, subjects: ">" }
	{ name: foreign, driver: judge, on: consumer, subjects: ">", accounts: GUEST }
`

// startSelecting starts a server with a list of transforms, and a further user "admin" in the account APP.
func startSelecting(t *testing.T, transforms string) *testcluster.Server {
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, judge{}, censor{}, censor{perUser: true}, mover{})
	s.Drivers, s.Settings.Standalone = &drivers, true
	s.Settings.Config = fmt.Sprintf(
		"%s\njetstream { store_dir: %q }\ndeployments { accounts: [APP] }\ntransforms: [%s]\n",
		strings.Replace(accounts, "users: [{user: app", "users: [{user: admin, password: p}, {user: app", 1),
		t.TempDir(), transforms)
	s.Start()
	t.Cleanup(s.Stop)
	return s
}

func metadata(pairs ...string) jetstream.ConsumerConfig {
	config := jetstream.ConsumerConfig{Metadata: make(map[string]string)}
	for i := 0; i < len(pairs); i += 2 {
		config.Metadata["trellis."+pairs[i]] = pairs[i+1]
	}
	return config
}

// awaitReport waits until the consumer's info has a value that contains want.
func (s *site) awaitReport(name, want string) {
	s.Helper()
	poll.Until(s, func() error {
		c, err := s.owner.Consumer(s.ctx, s.name, "C")
		if err != nil {
			return err
		}
		if got := c.CachedInfo().Config.Metadata; !strings.Contains(got["_trellis."+name], want) {
			return fmt.Errorf("%s is not %q in %v", name, want, got)
		}
		return nil
	})
}

// expectNothing makes a pull request, which must find no message.
func (s *site) expectNothing() {
	s.Helper()
	m, err := s.reader.Conn().RequestWithContext(s.ctx, "$JS.API.CONSUMER.MSG.NEXT."+s.name+".C",
		[]byte(`{"no_wait":true}`))
	s.must(err)
	if m.Header.Get("Status") != "404" {
		s.Fatalf("got %v %q", m.Header, m.Data)
	}
}

func TestConsumerTransformServesOnlyItsConsumer(t *testing.T) {
	t.Parallel()
	server := startSelecting(t, forConsumers)
	s := newSite(t, server.Connect(), server.Connect())
	stream := s.fill(jetstream.LimitsPolicy, "a", "drop", "reject", "flaky", "b")
	s.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead"}})
	letters, err := s.owner.Conn().SubscribeSync("dead")
	s.must(err)
	s.must(s.owner.Conn().Flush())
	config := metadata("transform", "judge", "dead_letter", "dead")
	config.AckWait = 50 * time.Millisecond
	c := s.consumer(config)
	for want := map[string]bool{"a|seen": true, "flaky|seen": true, "b|seen": true}; len(want) > 0; {
		m, err := c.Next(jetstream.FetchMaxWait(testcluster.Patience))
		s.must(err)
		if !strings.HasSuffix(string(m.Data()), "|seen") {
			t.Fatalf("got %q", m.Data())
		}
		delete(want, string(m.Data()))
		s.must(m.DoubleAck(s.ctx))
	}
	s.awaitPending(0)
	s.awaitReport("passed_over", "1")
	letter, err := letters.NextMsgWithContext(s.ctx)
	s.must(err)
	if reason := letter.Header.Get("Trellis-Reason"); reason != "rejected by judge: not for you" {
		t.Errorf("the dead letter has the reason %q", reason)
	}
	plain, err := stream.CreateConsumer(s.ctx, jetstream.ConsumerConfig{Durable: "plain"})
	s.must(err)
	s.fetch(plain, "a", "drop", "reject", "flaky", "b")
}

func TestConsumerTransformSplitsAndKeepsDroppedWorkInTheQueue(t *testing.T) {
	t.Parallel()
	server := startSelecting(t, forConsumers)
	s := newSite(t, server.Connect(), server.Connect())
	stream := s.fill(jetstream.WorkQueuePolicy, "drop", "split")
	s.settleByLastPart(metadata("transform", "judge"))
	info, err := stream.Info(s.ctx)
	s.must(err)
	if info.State.Msgs != 1 || info.State.FirstSeq != 1 {
		t.Errorf("the queue has %+v", info.State)
	}
}

func TestConsumerCannotNameAMissingOrForeignTransform(t *testing.T) {
	t.Parallel()
	server := startSelecting(t, forConsumers)
	s := newSite(t, server.Connect(), server.Connect())
	stream := s.fill(jetstream.LimitsPolicy)
	for _, name := range []string{"missing", "foreign", "GUEST/foreign"} {
		_, err := stream.CreateConsumer(s.ctx, metadata("transform", name))
		if want := fmt.Sprintf("the account has no transform %q", name); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestConsumerStallsWhileItsTransformIsGone(t *testing.T) {
	t.Parallel()
	server := startSelecting(t, forConsumers)
	s := newSite(t, server.Connect(), server.Connect())
	s.fill(jetstream.LimitsPolicy, "a")
	c := s.consumer(metadata("transform", "judge"))
	config := server.Settings.Config
	server.Settings.Config = strings.Replace(config, "name: judge", "name: renamed", 1)
	server.Reload()
	s.expectNothing()
	s.awaitReport("stalled", `no transform "judge"`)
	batch, err := c.Fetch(1, jetstream.FetchMaxWait(testcluster.Patience))
	s.must(err)
	server.Settings.Config = config
	server.Reload()
	if m := <-batch.Messages(); m == nil || string(m.Data()) != "a|seen" {
		t.Errorf("got %v, error %v", m, batch.Error())
	}
}

func TestConsumerUsesTheTransformThatItsAccountHasDeployed(t *testing.T) {
	t.Parallel()
	server := startSelecting(t, "")
	s := newSite(t, server.Connect(), server.Connect())
	s.fill(jetstream.LimitsPolicy, "a", "b")
	request := api.DeployRequest{Name: "summary", Kind: api.Driver, Driver: "rule"}
	deployments := client.New(s.owner.Conn())
	options := `{"on": "consumer", "subjects": ">", "config": {"rules": [{"payload": "tokens[2]"}]}}`
	s.must(json.Unmarshal([]byte(options), &request.Options))
	_, err := deployments.Deploy(s.ctx, request, nil)
	s.must(err)
	s.fetch(s.consumer(metadata("transform", "summary")), "1")
	_, err = deployments.Remove(s.ctx, api.Request{Name: "summary"})
	s.must(err)
	s.expectNothing()
	s.awaitReport("stalled", `no transform "summary"`)
}

// publishPins stores two messages, with the pins 1 and 2 in header and payload.
func (s *site) publishPins() {
	s.fill(jetstream.LimitsPolicy)
	for _, pin := range []string{"1", "2"} {
		m := &nats.Msg{Subject: s.subject("x"), Header: nats.Header{"Pin": {pin}}, Data: []byte(`{"pin":` + pin + `}`)}
		_, err := s.owner.PublishMsg(s.ctx, m)
		s.must(err)
	}
}

func TestSelectionRevealsNothingThatIsMasked(t *testing.T) {
	t.Parallel()
	const masked = `{"pin":0}`
	tests := map[string]func(*site){
		"a guess matches nothing": func(s *site) {
			s.consumer(metadata("filter", `json.pin == 1 || header.Pin == "2"`))
			s.expectNothing()
			s.awaitReport("passed_over", "2")
		},
		"the masked value matches": func(s *site) {
			s.fetch(s.consumer(metadata("filter", `json.pin == 0`)), masked, masked)
		},
		"a key is the masked header": func(s *site) {
			s.fetch(s.consumer(metadata("order_by", "header:Pin")), masked)
			s.expectNothing()
			s.awaitReport("oldest_blocked_seq", "1")
			c, err := s.reader.Consumer(s.ctx, s.name, "C")
			s.must(err)
			if key, shown := c.CachedInfo().Config.Metadata["_trellis.oldest_blocked_key"]; shown {
				s.Errorf("the info shows the key %q", key)
			}
		},
		"a transform cannot move it past the mask": func(s *site) {
			m := s.fetch(s.consumer(metadata("transform", "mover")), `{"code":0}`)[0]
			if m.Subject() != s.subject("x") {
				s.Errorf("the subject is %q", m.Subject())
			}
		},
	}
	for place, setup := range map[string]struct{ mask, reader string }{
		"deliver":       {`driver: censor, on: deliver`, "app"},
		"per user":      {`driver: usercensor, on: deliver`, "app"},
		"other account": {`driver: censor, on: deliver, accounts: GUEST`, "guest"},
	} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			server := startSelecting(t, forConsumers+`{ name: mask, subjects: "g.>", `+setup.mask+" }")
			for name, test := range tests {
				t.Run(name, func(t *testing.T) {
					s := newSite(t, server.Connect(), server.Connect(nats.UserInfo(setup.reader, "p")))
					s.publishPins()
					test(s)
				})
			}
		})
	}
}

func TestFilterOfAnotherAccountSeesWhatIsExported(t *testing.T) {
	t.Parallel()
	server := startSelecting(t, `{ name: mask, driver: censor, on: export, subjects: "g.>" }`)
	s := newSite(t, server.Connect(), server.Connect(nats.UserInfo("guest", "p")))
	s.publishPins()
	s.consumer(metadata("filter", `json.pin > 0`))
	s.expectNothing()
	s.awaitReport("passed_over", "2")
}

func TestFilterSeesWhatItsLastAuthorMaySee(t *testing.T) {
	t.Parallel()
	server := startSelecting(t,
		`{ name: mask, driver: usercensor, on: deliver, subjects: "g.>", accounts: [APP, GUEST] }`)
	s := newSite(t, server.Connect(), server.Connect(nats.UserInfo("admin", "p")))
	s.publishPins()
	config := metadata("filter", `json.pin > 0`)
	config.Durable = "C"
	s.fetch(s.consumer(config), `{"pin":1}`)
	_, err := s.owner.UpdateConsumer(s.ctx, s.name, config)
	s.must(err)
	s.expectNothing()

	guest := newSite(t, server.Connect(), server.Connect(nats.UserInfo("guest", "p")))
	_, err = guest.reader.UpdateConsumer(s.ctx, s.name, config)
	if !strings.Contains(fmt.Sprint(err), "deliver transforms depend on the client") {
		t.Errorf("a client whose user is unknown got %v", err)
	}
}

func TestFilterAndOrderWorkFromEverywhere(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*site){
		"filter": func(s *site) {
			s.fill(jetstream.LimitsPolicy, "a", "b", "c")
			s.fetch(s.consumer(metadata("filter", `tokens[2] != "2"`)), "a|seen", "c|seen")
		},
		"a drop releases the key": func(s *site) {
			s.fill(jetstream.LimitsPolicy, "drop", "a", "b")
			c := s.consumer(metadata("order_by", "token:1"))
			s.must(s.fetch(c, "a|seen")[0].Ack())
			s.fetch(c, "b|seen")
		},
	})
}
