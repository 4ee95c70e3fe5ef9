//go:build integration

package streams

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/simkit"
)

// selecting returns the configuration of the consumer C with pairs of metadata, whose keys lack "trellis.".
func selecting(pairs ...string) jetstream.ConsumerConfig {
	config := jetstream.ConsumerConfig{Durable: "C", AckWait: time.Hour, Metadata: make(map[string]string)}
	for i := 0; i < len(pairs); i += 2 {
		config.Metadata["trellis."+pairs[i]] = pairs[i+1]
	}
	return config
}

func (c consumerClient) consumer(config jetstream.ConsumerConfig) jetstream.Consumer {
	c.Helper()
	consumer, err := c.js.CreateOrUpdateConsumer(c.ctx, "S", config)
	c.check(err)
	return consumer
}

// store publishes a message with pairs of headers.
func (c consumerClient) store(subject, body string, headers ...string) {
	c.Helper()
	m := nats.NewMsg(subject)
	m.Data = []byte(body)
	for i := 0; i < len(headers); i += 2 {
		m.Header.Set(headers[i], headers[i+1])
	}
	_, err := c.js.PublishMsg(c.ctx, m)
	c.check(err)
}

// take fetches all that the consumer C has now, which must be these stream sequences.
func (c consumerClient) take(want ...uint64) (messages []*nats.Msg) {
	c.Helper()
	var got []uint64
	for {
		m, err := c.conn.RequestWithContext(c.ctx, "$JS.API.CONSUMER.MSG.NEXT.S.C", []byte(`{"no_wait":true}`))
		c.check(err)
		if m.Header.Get("Status") != "" {
			break
		}
		metadata, err := m.Metadata()
		c.check(err)
		got, messages = append(got, metadata.Sequence.Stream), append(messages, m)
	}
	if !slices.Equal(got, want) {
		c.Fatalf("took %v, want %v", got, want)
	}
	return messages
}

// answer sends an acknowledgement of any kind, and waits for its confirmation.
func (c consumerClient) answer(m *nats.Msg, kind string) {
	c.Helper()
	_, err := c.conn.RequestWithContext(c.ctx, m.Reply, []byte(kind))
	c.check(err)
}

// expectReport checks pairs of names and values in the info of the consumer C.
func (c consumerClient) expectReport(pairs ...string) *jetstream.ConsumerInfo {
	c.Helper()
	consumer, err := c.js.Consumer(c.ctx, "S", "C")
	c.check(err)
	info := consumer.CachedInfo()
	for i := 0; i < len(pairs); i += 2 {
		if got := info.Config.Metadata["_trellis."+pairs[i]]; got != pairs[i+1] {
			c.Errorf("%s is %q, want %q", pairs[i], got, pairs[i+1])
		}
	}
	return info
}

func TestFilterPassesOverOtherMessages(t *testing.T) {
	t.Parallel()
	c := connectConsumer(t, startStreams(t, ""), "")
	stream := c.stream(0, func(s *jetstream.StreamConfig) { s.Retention = jetstream.InterestPolicy })
	c.consumer(selecting("filter", `header.region == "eu" && json.total >= 50`))
	c.store("s.a", `{"total": 70}`, "region", "us")
	c.store("s.a", `{"total": 50}`, "region", "eu")
	c.store("s.a", `not JSON`, "region", "eu")
	c.store("s.a", `{"total": 99.5}`, "region", "eu")
	c.store("s.a", `{"total": 1}`, "region", "eu")
	taken := c.take(2, 4)
	info := c.expectReport("passed_over", "3", "filter_failures", "1")
	if info.Delivered.Consumer != 2 || info.NumPending != 0 || info.NumAckPending != 2 {
		t.Errorf("%+v", info)
	}
	c.answer(taken[0], "+ACK")
	state, err := stream.Info(c.ctx)
	c.check(err)
	if state.State.Msgs != 1 || state.State.FirstSeq != 4 {
		t.Errorf("interest retention has kept %+v", state.State)
	}

	// An edit sends the reported metadata back.
	info.Config.Metadata["trellis.filter"] = `json.total < 50`
	c.consumer(info.Config)
	c.store("s.a", `{"total": 70}`)
	c.store("s.a", `{"total": 2}`)
	c.take(7)
	delete(info.Config.Metadata, "trellis.filter")
	c.consumer(info.Config)
	c.store("s.a", `anything`)
	c.take(8)
	c.expectReport("passed_over", "")
}

func TestInvalidSelectionIsRefused(t *testing.T) {
	t.Parallel()
	c := connectConsumer(t, startStreams(t, ""), "")
	c.stream(0, func(s *jetstream.StreamConfig) { s.Retention = jetstream.WorkQueuePolicy })
	_, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "L"})
	c.check(err)
	ackAll := selecting("order_by", "subject")
	ackAll.AckPolicy = jetstream.AckAllPolicy
	for _, test := range []struct {
		stream string
		config jetstream.ConsumerConfig
		want   string
	}{
		{"L", selecting("filter", `json.a == nothing`), "trellis.filter: column 11"},
		{"L", selecting("filter", `subject`), "bool"},
		{"S", selecting("filter", `true`), "work queue"},
		{"L", selecting("order_by", "key"), "want subject, token:N or header:NAME"},
		{"L", selecting("order_by", "token:0"), "the first token is 1"},
		{"L", selecting("transform", "summary"), `no transform "summary"`},
		{"L", ackAll, "requires the ack policy explicit"},
	} {
		_, err := c.js.CreateConsumer(c.ctx, test.stream, test.config)
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%v: got %v, want %q", test.config.Metadata, err, test.want)
		}
	}
}

func TestFilterLosesNothingToByteLimitsAndLeavesNoGaps(t *testing.T) {
	t.Parallel()
	c := connectConsumer(t, startStreams(t, ""), "")
	c.stream(300, nil)
	config := selecting("filter", `int(tokens[1]) % 3 == 1`)
	config.AckPolicy, config.AckWait = jetstream.AckNonePolicy, 0
	c.consumer(config)
	inbox := natsgo.Subscribe(t, c.conn, "in")
	for n := uint64(0); n < 100; {
		request := `{"batch":100,"max_bytes":400,"no_wait":true}`
		c.check(c.conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", "in", []byte(request)))
		for bytesLeft := 400; bytesLeft > 0; {
			m, err := inbox.NextMsg(natsgo.Patience)
			c.check(err)
			if m.Header.Get("Status") != "" {
				break
			}
			bytesLeft -= m.Size()
			metadata, err := m.Metadata()
			c.check(err)
			n++
			if metadata.Sequence.Consumer != n || metadata.Sequence.Stream != 3*n-2 {
				t.Fatalf("delivery %d is %+v", n, metadata.Sequence)
			}
		}
	}
	c.take()
	c.expectReport("passed_over", "200")
}

func TestStuckKeyBlocksOnlyItself(t *testing.T) {
	t.Parallel()
	monitor := fmt.Sprint("127.0.0.1:", freeport.Port(t))
	c := connectConsumer(t, startStreams(t, fmt.Sprintf("jetstream { store_dir: data }\nhttp: %q", monitor)), "")
	stream := c.stream(0, nil)
	_, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead"}})
	c.check(err)
	config := selecting("order_by", "header:Customer", "dead_letter", "dead")
	config.MaxDeliver = 2
	c.consumer(config)
	for _, customer := range []string{"ann", "ann", "ann", "ann", "bob", "", ""} {
		c.store("s.x", "", "Customer", customer)
	}
	first := c.take(1, 5, 6, 7)[0]
	info := c.expectReport("held_back", "3", "blocked_keys", "1", "oldest_blocked_key", "ann", "oldest_blocked_seq", "1")
	if info.NumAckPending != 4 || info.NumPending != 3 {
		t.Errorf("%+v", info)
	}
	response, err := http.Get("http://" + monitor + "/metrics")
	c.check(err)
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	c.check(err)
	for name, value := range map[string]string{"held_back": "3", "blocked_keys": "1", "oldest_blocked_stream_seq": "1"} {
		if !slices.ContainsFunc(strings.Split(string(metrics), "\n"), func(line string) bool {
			return strings.HasPrefix(line, "jetstream_consumer_"+name+"{") && strings.HasSuffix(line, " "+value)
		}) {
			t.Errorf("no metric %s of %s", name, value)
		}
	}
	c.answer(first, "-NAK")
	c.answer(c.take(1)[0], "-NAK") // reaches max_deliver
	c.answer(c.take(2)[0], "+TERM")
	c.take(3)
	c.check(stream.Purge(c.ctx, jetstream.WithPurgeSequence(4)))
	c.take(4)
	c.expectReport("held_back", "0", "blocked_keys", "0", "oldest_blocked_key", "")
}

func TestHotKeyDoesNotStarveOthersBeyondMaxAckPending(t *testing.T) {
	t.Parallel()
	c := connectConsumer(t, startStreams(t, ""), "")
	c.stream(0, nil)
	const hot = 3000
	for range hot {
		_, err := c.js.PublishAsync("s.hot.x", nil)
		c.check(err)
	}
	c.store("s.cold.x", "")
	config := selecting("order_by", "token:2")
	config.MaxAckPending = 3
	c.consumer(config)
	c.take(1, hot+1)
}

func TestOrderPerKeySurvivesAKill(t *testing.T) {
	t.Parallel()
	s := startStreams(t, "")
	c := connectConsumer(t, s, "")
	c.stream(0, nil)
	c.consumer(selecting("order_by", "header:Key", "filter", `subject != "s.other"`))
	for _, key := range []string{"a", "b", "a", "b", "a"} {
		c.store("s.x", "", "Key", key)
		c.store("s.other", "", "Key", key)
	}
	taken := c.take(1, 3)
	c.answer(taken[1], "+ACK")
	s.Kill()
	c = connectConsumer(t, server.Start(t, server.Options{Config: "jetstream { store_dir: data }", Dir: s.Path("")}), "")
	c.expectReport("held_back", "3", "blocked_keys", "1", "oldest_blocked_key", "a", "passed_over", "5")
	c.take(7)
	c.answer(taken[0], "+ACK")
	c.take(5)
}

func TestLateAnswerHoldsTheKeyUntilTheNextWorkerAnswers(t *testing.T) {
	t.Parallel()
	for late, next := range map[string]uint64{"+ACK": 2, "+TERM": 2, "-NAK": 1} {
		t.Run(late, func(t *testing.T) {
			t.Parallel()
			s := startStreams(t, "")
			c := connectConsumer(t, s, "")
			c.stream(0, nil)
			c.consumer(selecting("order_by", "subject"))
			c.store("s.a", "")
			c.store("s.a", "")
			first := c.take(1)[0]
			c.answer(first, "-NAK")
			second := c.take(1)[0]
			c.answer(first, late)
			c.answer(second, "+WPI")
			c.take()
			s.Kill()
			s = server.Start(t, server.Options{Config: "jetstream { store_dir: data }", Dir: s.Path("")})
			c = connectConsumer(t, s, "")
			c.take()
			c.answer(second, "-NAK")
			c.take(next)
		})
	}
}

func TestLateAcknowledgementCountsWhenTheNextWorkerTimesOut(t *testing.T) {
	t.Parallel()
	c := connectConsumer(t, startStreams(t, ""), "")
	c.stream(0, nil)
	config := selecting("order_by", "subject")
	c.consumer(config)
	c.store("s.a", "first")
	c.store("s.a", "second")
	first := c.take(1)[0]
	c.answer(first, "-NAK")
	c.take(1)
	c.answer(first, "+ACK")
	c.take()
	config.AckWait = 300 * time.Millisecond
	consumer, err := c.js.UpdateConsumer(c.ctx, "S", config)
	c.check(err)
	next, err := consumer.Next()
	c.check(err)
	if string(next.Data()) != "second" {
		t.Errorf("got the %s message", next.Data())
	}
}

func TestWorkersGetEachKeyInOrder(t *testing.T) {
	t.Parallel()
	for _, push := range []bool{false, true} {
		t.Run(fmt.Sprint("push=", push), func(t *testing.T) {
			t.Parallel()
			const messages, keys, workers = 1500, 40, 8
			c := connectConsumer(t, startStreams(t, ""), "")
			c.stream(0, nil)
			config := selecting("order_by", "subject")
			if push {
				config.DeliverSubject, config.DeliverGroup = "to", "workers"
				_, err := c.js.CreatePushConsumer(c.ctx, "S", config)
				c.check(err)
			}
			var mu sync.Mutex
			answers, choices := simkit.Random(1, 1), simkit.Random(1, 2)
			next, busy := map[string]int{}, map[string]bool{}
			finished := make(chan struct{}, messages)
			handle := func(subject string, body []byte, reply string) {
				mu.Lock()
				if busy[subject] || string(body) != fmt.Sprint(next[subject]) {
					t.Errorf("%s: got %s, want %d; in work: %v", subject, body, next[subject], busy[subject])
				}
				busy[subject] = true
				mu.Unlock()
				answer := []string{"-NAK", "+TERM", "+ACK", "+ACK", "+ACK"}[answers.IntN(5)]
				mu.Lock()
				defer mu.Unlock()
				busy[subject] = false
				if answer != "-NAK" {
					next[subject]++
					finished <- struct{}{}
				}
				_ = c.conn.Publish(reply, []byte(answer)) // fails only when the test has ended
			}
			for range workers {
				if push {
					_, err := c.conn.QueueSubscribe("to", "workers", func(m *nats.Msg) {
						handle(m.Subject, m.Data, m.Reply)
					})
					c.check(err)
					continue
				}
				consuming, err := c.consumer(config).Consume(
					func(m jetstream.Msg) { handle(m.Subject(), m.Data(), m.Reply()) }, jetstream.PullMaxMessages(4))
				c.check(err)
				defer consuming.Stop()
			}
			sent := make([]int, keys)
			for range messages {
				key := min(choices.IntN(keys), choices.IntN(keys))
				c.check(c.conn.Publish(subject(key), fmt.Append(nil, sent[key])))
				sent[key]++
			}
			for n := range messages {
				select {
				case <-finished:
				case <-time.After(natsgo.Patience):
					t.Fatalf("after %d messages: %+v", n, c.expectReport())
				}
			}
		})
	}
}
