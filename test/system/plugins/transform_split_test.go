//go:build integration

package plugins

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	sdk "github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/wire"
)

// splitter makes a message of each word. It moves "@x" to the subject with x appended, and rejects "no" alone.
// The word "quiet" loses its reply subject.
type splitter struct{}

func (splitter) Describe() sdk.Description {
	return sdk.Description{
		Name: "splitter", Hooks: sdk.OnPublish | sdk.OnIngest | sdk.OnImport, Options: noOptions, Expansion: 256,
		Reads: sdk.Subject | sdk.Payload, Writes: sdk.Subject | sdk.Reply | sdk.Payload,
	}
}

func (splitter) Open(context.Context, *option.Settings, host.Host) (sdk.Transformer, error) {
	return splitter{}, nil
}

func (splitter) Close(context.Context) error { return nil }

func (splitter) Transform(_ context.Context, batch *sdk.Batch, answer *sdk.Answer) error {
	for _, m := range batch.Messages {
		var parts []sdk.Change
		for word := range strings.FieldsSeq(string(m.Payload)) {
			word, moved := strings.CutPrefix(word, "@")
			part := sdk.Change{}.WithPayload([]byte(word))
			if word == "quiet" {
				part = part.WithReply(nil)
			}
			if moved {
				part = part.WithSubject([]byte(string(m.Subject) + word))
			}
			parts = append(parts, part)
		}
		if string(m.Payload) == "no" {
			answer.Reject("refused")
		} else {
			answer.Replace(parts...)
		}
	}
	return nil
}

func splitOn(first, second string) string {
	return fmt.Sprintf(`
		transforms: [ { name: first, driver: splitter, on: %s, subjects: "g.>" }
			{ name: second, driver: splitter, on: %s, subjects: "g.>", timeout: 1m } ]
		`, first, second)
}

// capture creates a stream for one subject, and waits until the reader's messages reach it.
func (s *site) capture(last string, config jetstream.StreamConfig) jetstream.Stream {
	s.Helper()
	config.Name = s.name + last
	config.Subjects = []string{s.subject(last)}
	stream := s.create(config)
	poll.Until(s, func() error {
		_, err := s.reader.Conn().RequestMsg(withHeaders(s.subject(last), "x", "Nats-Expected-Stream", "other"),
			time.Second)
		return err
	})
	return stream
}

func withHeaders(subject, payload string, fields ...string) *nats.Msg {
	m := &nats.Msg{Subject: subject, Data: []byte(payload), Header: nats.Header{}}
	for i := 0; i < len(fields); i += 2 {
		m.Header.Set(fields[i], fields[i+1])
	}
	return m
}

// responds sends a request as the reader, and checks the response's description and body.
func (s *site) responds(m *nats.Msg, want string) {
	s.Helper()
	response, err := s.reader.Conn().RequestMsgWithContext(s.ctx, m)
	s.must(err)
	got := response.Header.Get("Description") + string(response.Data)
	if !strings.Contains(got, want) || want == "" && got != "" {
		s.Fatalf("%q with %v got %s, want %s", m.Data, m.Header, got, want)
	}
}

// send sends a request as the reader, and returns the subscription for all its responses.
func (s *site) send(m *nats.Msg) *nats.Subscription {
	s.Helper()
	m.Reply = s.reader.Conn().NewRespInbox() // all servers know the interest in these already
	responses, err := s.reader.Conn().SubscribeSync(m.Reply)
	s.must(err)
	s.must(s.reader.Conn().PublishMsg(m))
	return responses
}

func (s *site) acks(payload, want string, fields ...string) {
	s.Helper()
	s.responds(withHeaders(s.subject("a"), payload, fields...), want)
}

func (s *site) holds(stream jetstream.Stream, want string) {
	s.Helper()
	poll.Until(s, func() error {
		info, err := stream.Info(s.ctx)
		s.must(err)
		var got []string
		for seq := max(info.State.FirstSeq, 1); seq <= info.State.LastSeq; seq++ {
			m, err := stream.GetMsg(s.ctx, seq)
			if err != nil {
				return err
			}
			got = append(got, string(m.Data))
		}
		if strings.Join(got, " ") != want {
			return fmt.Errorf("%s holds %q, want %s", info.Config.Name, got, want)
		}
		return nil
	})
}

var splitCases = map[string]func(*site){
	"message ID": func(s *site) {
		stream := s.capture("a", jetstream.StreamConfig{})
		s.acks("1 2 3", `"seq":1}`, "Nats-Msg-Id", "a")
		s.acks("1 2 3", `"seq":1,"duplicate":true}`, "Nats-Msg-Id", "a")
		s.acks("4 5", `"seq":4}`, "Nats-Msg-Id", "b", "Nats-Expected-Last-Msg-Id", "a")
		s.acks("6 7", "wrong last msg ID: b", "Nats-Expected-Last-Msg-Id", "a")
		s.holds(stream, "1 2 3 4 5")
		second, err := stream.GetMsg(s.ctx, 2)
		s.must(err)
		if len(second.Header) > 0 {
			s.Errorf("a source would take a part with %v for a duplicate", second.Header)
		}
	},
	"part without a reply subject": func(s *site) {
		stream := s.capture("a", jetstream.StreamConfig{})
		s.acks("quiet 2", `"seq":1}`)
		s.holds(stream, "quiet 2")
	},
	"expected sequences": func(s *site) {
		stream := s.capture("a", jetstream.StreamConfig{})
		s.acks("1 2 3", `"seq":3}`, "Nats-Expected-Last-Subject-Sequence", "0")
		s.acks("1 2 3", "wrong last sequence: 3", "Nats-Expected-Last-Subject-Sequence", "0")
		s.acks("4 5", `"seq":5}`, "Nats-Expected-Last-Sequence", "3")
		s.holds(stream, "1 2 3 4 5")
	},
	"limits and rejections": func(s *site) {
		stream := s.capture("a", jetstream.StreamConfig{MaxMsgs: 2, Discard: jetstream.DiscardNew})
		s.acks("1 2 3", "maximum messages exceeded", "Nats-Msg-Id", "a")
		s.acks("1 no", "rejected by second: refused")
		s.acks("4 5", `"seq":1}`, "Nats-Msg-Id", "a")
		s.holds(stream, "4 5")
	},
	"rollups and schedules": func(s *site) {
		stream := s.capture("a", jetstream.StreamConfig{AllowRollup: true, AllowMsgSchedules: true})
		s.acks("1 2", `"seq":1}`, "Nats-Rollup", "sub")
		s.holds(stream, "1 2")
		s.acks("3 4", `"seq":3}`, "Nats-Rollup", "all")
		config := stream.CachedInfo().Config
		config.Subjects = append(config.Subjects, s.subject("due"))
		_, err := s.owner.UpdateStream(s.ctx, config)
		s.must(err)
		s.acks("5 6", "has split a schedule", "Nats-Schedule", "@every 1h", "Nats-Schedule-Target", s.subject("due"))
		s.holds(stream, "3 4")
	},
	"atomic batch": func(s *site) {
		stream := s.capture("a", jetstream.StreamConfig{AllowAtomicPublish: true})
		const id, seq, commit = "Nats-Batch-Id", "Nats-Batch-Sequence", "Nats-Batch-Commit"
		s.acks("1 2", "", id, "b", seq, "1", "Nats-Msg-Id", "a", "Nats-Expected-Last-Sequence", "0")
		s.acks("3 4", `"seq":4,"batch":"b","count":2}`, id, "b", seq, "2", commit, "1")
		s.acks("5 6", "", id, "c", seq, "1")
		s.acks("", `"seq":6,"batch":"c","count":1}`, id, "c", seq, "2", commit, "eob")
		s.holds(stream, "1 2 3 4 5 6")
	},
}

func severalStreams(s *site) {
	first := s.capture("a", jetstream.StreamConfig{})
	second := s.capture("ab", jetstream.StreamConfig{MaxMsgs: 2, Discard: jetstream.DiscardNew})
	s.acks("1 @b @nowhere 2", `a","seq":1}`)
	s.acks("3 @b @b", "maximum messages exceeded", "Nats-Msg-Id", "a")
	s.holds(second, "b")
	s.must(second.Purge(s.ctx))
	s.acks("3 @b @b", `"seq":3`, "Nats-Msg-Id", "a")
	responses := s.send(withHeaders(s.subject("a"), "4 @b", "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "1"))
	refusal, err := responses.NextMsgWithContext(s.ctx)
	s.must(err)
	s.holds(first, "1 2 3")
	s.holds(second, "b b")
	more, _, err := responses.Pending()
	s.must(err)
	if more > 0 || !strings.Contains(string(refusal.Data), "an atomic batch cannot be split") {
		s.Errorf("a split batch got %s, and %d more responses", refusal.Data, more)
	}
}

// expectationsOfOneStream has the other stream get the first part.
func expectationsOfOneStream(s *site) {
	own, other := s.capture("a", jetstream.StreamConfig{}), s.capture("ab", jetstream.StreamConfig{})
	const expected = "Nats-Expected-Last-Sequence"
	s.acks("@b @b 1", `a","seq":1}`, expected, "0", "Nats-Expected-Stream", s.name+"a")
	s.acks("@b 2", `a","seq":2}`, expected, "1")
	s.acks("@b 3", "wrong last sequence: 2", expected, "1")
	s.holds(own, "1 2")
	s.holds(other, "b b b b")
}

func fastBatch(s *site) {
	stream := s.capture("a", jetstream.StreamConfig{AllowBatchPublish: true})
	nc, inbox := s.reader.Conn(), nats.NewInbox()
	last, err := nc.SubscribeSync(inbox + ".b.10.fail.3.>")
	s.must(err)
	s.must(nc.PublishRequest(s.subject("a"), inbox+".b.10.fail.1.0.$FI", []byte("1 2")))
	s.must(nc.PublishRequest(s.subject("a"), inbox+".b.10.fail.2.1.$FI", []byte("3 4")))
	s.must(nc.PublishRequest(s.subject("a"), inbox+".b.10.fail.3.3.$FI", nil))
	ack, err := last.NextMsgWithContext(s.ctx)
	s.must(err)
	if !strings.HasSuffix(string(ack.Data), `"seq":4,"batch":"b","count":2}`) {
		s.Errorf("got %s", ack.Data)
	}
	s.holds(stream, "1 2 3 4")
}

func runSplitCases(t *testing.T, owner, publisher *nats.Conn, more ...func(*site)) {
	for name, test := range splitCases {
		t.Run(name, func(t *testing.T) { test(newSite(t, owner, publisher)) })
	}
	for i, test := range more {
		t.Run(fmt.Sprint("further case ", i), func(t *testing.T) { test(newSite(t, owner, publisher)) })
	}
}

func TestAckCoversAllPartsOnEveryHook(t *testing.T) {
	t.Parallel()
	for hooks, more := range map[[2]string][]func(*site){
		{"ingest", "ingest"}:   {fastBatch},
		{"publish", "publish"}: {fastBatch, severalStreams, expectationsOfOneStream},
		{"publish", "ingest"}:  {fastBatch, severalStreams, expectationsOfOneStream},
	} {
		t.Run(hooks[0]+" "+hooks[1], func(t *testing.T) {
			t.Parallel()
			s := startInProcess(t, splitOn(hooks[0], hooks[1]))
			runSplitCases(t, s.Connect(), s.Connect(), more...)
		})
	}
	exported := strings.NewReplacer("exports: [", `exports: [ {service: "g.>"},`,
		"imports: [", `imports: [ {service: {account: APP, subject: "g.>"}},`).Replace(accounts)
	for _, hook := range []string{"publish", "import"} {
		t.Run(hook+" in another account", func(t *testing.T) {
			t.Parallel()
			s := startInProcess(t, exported+splitOn(hook, "import"))
			runSplitCases(t, s.Connect(), s.Connect(nats.UserInfo("guest", "p")),
				severalStreams, fastBatch, expectationsOfOneStream)
		})
	}
}

func TestAckCoversAllPartsFromALeafNode(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{})
	hub, leaf := c.Reserve(), c.Reserve()
	hub.Settings.Standalone = true
	leaf.Settings.Standalone = true
	address, both := hub.ReserveLeafAddr(), splitOn("publish", "publish")
	startWithJudge(t, hub, both+accounts+fmt.Sprintf(`default_js_domain: { APP: "" }
		leafnodes { listen: %q, authorization { timeout: "1h" } }`, address), true)
	t.Cleanup(hub.Stop)
	startWithJudge(t, leaf, both+fmt.Sprintf(`default_js_domain: { "$G": "" }
		leafnodes { remotes: [{ url: "nats://app:p@%s", first_info_timeout: "30s" }] }`, address), false)
	leaf.AwaitLeafs(1)
	runSplitCases(t, hub.Connect(), leaf.Connect(), severalStreams)
	t.Run("subscriber", func(t *testing.T) {
		s := newSite(t, hub.Connect(), hub.Connect())
		s.subscribeAt(leaf.Connect(), "anowhere")
		severalStreams(s)
	})
}

func TestSplitRequestIsRefusedIfAnotherServerWouldStoreItsPartsSingly(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "import"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			hub := testcluster.Start(t, testcluster.Options{}).Reserve()
			hub.Settings.Standalone = true
			address := hub.ReserveLeafAddr()
			startWithJudge(t, hub, splitOn(hook, hook)+fmt.Sprintf(`accounts {
				APP { users: [{user: app, password: p}], exports: [{service: "g.>"}] }
				GUEST { users: [{user: guest, password: p}], imports: [{service: {account: APP, subject: "g.>"}}] } }
				leafnodes { listen: %q, authorization { timeout: "1h" } }`, address), false)
			t.Cleanup(hub.Stop)
			leaf := wire.Open(t, address)
			leaf.Send(`CONNECT {"user":"app","pass":"p","name":"old","server_id":"O","jetstream":true}`,
				"\r\nLS+ g.>\r\n")
			received := func() (all string) {
				leaf.Send("PING\r\n")
				for op := leaf.Next(); op != "PONG\r\n"; op = leaf.Next() {
					all += op
				}
				return all
			}
			received()
			guest := hub.Connect(nats.UserInfo("guest", "p"))
			s := newSite(t, guest, guest)
			s.acks("1 2 3", "cannot store them together")
			if got := received(); strings.Contains(got, "MSG g.") {
				t.Errorf("the leaf node got %q", got)
			}
		})
	}
}

// subscribeAt subscribes on another connection, and waits until the reader's messages arrive there.
func (s *site) subscribeAt(nc *nats.Conn, last string) {
	sub, err := nc.SubscribeSync(s.subject(last))
	s.must(err)
	poll.Until(s, func() error {
		s.must(s.reader.Conn().Publish(s.subject(last), []byte("x y")))
		m, err := sub.NextMsg(100 * time.Millisecond)
		if err == nil && (len(m.Data) != 1 || len(m.Header) > 0) {
			s.Fatalf("a subscriber got %q with %v", m.Data, m.Header)
		}
		return err
	})
}

func TestAckCoversAllPartsAcrossRoutesAndGateways(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{})
	near := c.ReserveCluster("A", 3, testcluster.Settings{})
	far := c.ReserveCluster("B", 1, testcluster.Settings{Gateways: []string{testcluster.Remote(near...)}})[0]
	for i, s := range c.Servers {
		startWithJudge(t, s, accounts+splitOn("publish", "publish")+fmt.Sprintf("server_tags: [n%d]", i), s != far)
	}
	for _, s := range c.Servers {
		t.Cleanup(s.Stop)
	}
	c.AwaitSuperCluster()
	owner := near[0].Connect()
	replicated := func(s *site) {
		s.replicas = 3
		s.subscribeAt(far.Connect(), "anowhere")
		severalStreams(s)
	}
	t.Run("route", func(t *testing.T) { runSplitCases(t, owner, near[1].Connect(), severalStreams, replicated) })
	t.Run("gateway", func(t *testing.T) { runSplitCases(t, owner, far.Connect(), severalStreams) })
	t.Run("stream offline", func(t *testing.T) {
		s := newSite(t, owner, owner)
		s.capture("ab", jetstream.StreamConfig{Placement: &jetstream.Placement{Tags: []string{"n2"}}})
		s.capture("a", jetstream.StreamConfig{Placement: &jetstream.Placement{Tags: []string{"n0"}}})
		near[2].Stop()
		poll.Until(s, func() error {
			_, err := owner.Request(s.subject("ab"), []byte("x"), time.Second)
			if err != nats.ErrNoResponders {
				return fmt.Errorf("the stopped server still has interest: %v", err)
			}
			return nil
		})
		ack, err := owner.RequestWithContext(s.ctx, s.subject("a"), []byte("1 @b"))
		if err != nats.ErrNoResponders {
			t.Fatalf("got %v, %v", ack, err)
		}
		s.subscribeAt(near[1].Connect(), "ab")
		s.acks("1 @b", "the stream for one of its parts is not available")
	})
}
