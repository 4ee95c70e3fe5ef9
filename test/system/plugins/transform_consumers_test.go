//go:build integration

package plugins

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

func drops(n int, then ...string) []string {
	return append(slices.Repeat([]string{"drop"}, n), then...)
}

// consumer creates the consumer C, and waits until the reader's server knows its subscriptions.
func (s *site) consumer(config jetstream.ConsumerConfig) jetstream.Consumer {
	s.Helper()
	config.Durable = "C"
	c, err := s.reader.CreateConsumer(s.ctx, s.name, config)
	s.must(err)
	poll.Until(s, func() error { // an invalid request gets a status from the consumer
		_, err := s.reader.Conn().Request("$JS.API.CONSUMER.MSG.NEXT."+s.name+".C", []byte("{x"), time.Second)
		return err
	})
	return c
}

// fetch makes one pull request, which must get exactly these payloads.
func (s *site) fetch(c jetstream.Consumer, want ...string) (messages []jetstream.Msg) {
	s.Helper()
	batch, err := c.Fetch(len(want), jetstream.FetchMaxWait(testcluster.Patience))
	s.must(err)
	var got []string
	for m := range batch.Messages() {
		got, messages = append(got, string(m.Data())), append(messages, m)
	}
	if !slices.Equal(got, want) {
		s.Fatalf("fetched %q, want %q; error %v", got, want, batch.Error())
	}
	return messages
}

func (s *site) awaitPending(want int) {
	s.Helper()
	js, err := s.owner.Conn().JetStream()
	s.must(err)
	poll.Until(s, func() error {
		info, err := js.ConsumerInfo(s.name, "C")
		if err == nil && (info.NumAckPending != want || info.NumPending != 0) {
			err = fmt.Errorf("%d unacknowledged, want %d; %d undelivered", info.NumAckPending, want, info.NumPending)
		}
		return err
	})
}

func (s *site) awaitMessages(stream jetstream.Stream, want uint64) {
	s.Helper()
	poll.Until(s, func() error {
		info, err := stream.Info(s.ctx)
		if err == nil && info.State.Msgs != want {
			err = fmt.Errorf("%d messages are stored, want %d", info.State.Msgs, want)
		}
		return err
	})
}

func (s *site) expect(sub *nats.Subscription, payloads ...string) {
	s.Helper()
	for _, want := range payloads {
		m, err := sub.NextMsg(testcluster.Patience)
		s.must(err)
		if string(m.Data) != want {
			s.Fatalf("got %q, want %q", m.Data, want)
		}
	}
}

func (s *site) subscribe(options ...nats.SubOpt) *nats.Subscription {
	s.Helper()
	js, err := s.reader.Conn().JetStream(nats.MaxWait(testcluster.Patience))
	s.must(err)
	sub, err := js.SubscribeSync("", append(options, nats.BindStream(s.name))...)
	s.must(err)
	return sub
}

// settleByLastPart checks that a split message stays pending until its last part is acknowledged.
func (s *site) settleByLastPart(config jetstream.ConsumerConfig) {
	s.Helper()
	config.AckWait = time.Hour
	parts := s.fetch(s.consumer(config), "split/1", "split/2")
	if metadata, err := parts[0].Metadata(); err != nil || metadata.NumPending != 0 {
		s.Errorf("the first part has %+v, %v", metadata, err)
	}
	s.must(parts[0].DoubleAck(s.ctx))
	s.awaitPending(1)
	s.must(parts[1].DoubleAck(s.ctx))
	s.awaitPending(0)
}

func TestConsumersPassWithheldMessages(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*site){
		"push": func(s *site) {
			s.fill(jetstream.LimitsPolicy, drops(1100, "a")...)
			s.expect(s.subscribe(nats.Durable("C"), nats.AckExplicit(), nats.AckWait(time.Hour)), "a|seen")
			s.awaitPending(1)
		},
		"pull batch": func(s *site) {
			s.fill(jetstream.LimitsPolicy, drops(30, "a", "reject", "drop", "b", "c")...)
			c := s.consumer(jetstream.ConsumerConfig{MaxAckPending: 10, AckWait: time.Hour})
			s.fetch(c, "a|seen", "b|seen")
			s.must(s.fetch(c, "c|seen")[0].Nak())
			s.fetch(c, "c|seen")
			s.awaitPending(3)
		},
		"pull without acks": func(s *site) {
			s.fill(jetstream.LimitsPolicy, drops(5, "a", "reject", "b")...)
			s.fetch(s.consumer(jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy}), "a|seen", "b|seen")
		},
		"ordered push": func(s *site) {
			s.fill(jetstream.LimitsPolicy, "drop", "a", "split", "reject", "drop", "b", "flaky "+s.name, "c")
			s.expect(s.subscribe(nats.OrderedConsumer()),
				"a|seen", "split/1", "split/2", "b|seen", "flaky "+s.name+"|seen", "c|seen")
		},
		"ordered pull": func(s *site) {
			s.fill(jetstream.LimitsPolicy, drops(25, "a", "drop", "split", "b")...)
			c, err := s.reader.OrderedConsumer(s.ctx, s.name, jetstream.OrderedConsumerConfig{})
			s.must(err)
			messages, err := c.Messages(jetstream.PullMaxMessages(10))
			s.must(err)
			defer messages.Stop()
			for _, want := range []string{"a|seen", "split/1", "split/2", "b|seen"} {
				m, err := messages.Next(jetstream.NextContext(s.ctx))
				s.must(err)
				if string(m.Data()) != want {
					s.Fatalf("got %q, want %q", m.Data(), want)
				}
			}
		},
		"work queue": func(s *site) {
			queue := s.fill(jetstream.WorkQueuePolicy, "drop", "reject", "flaky "+s.name)
			dead := s.create(jetstream.StreamConfig{Name: s.name + "_dead", Subjects: []string{"dead." + s.name}})
			c := s.consumer(jetstream.ConsumerConfig{
				AckWait: 2 * time.Second, Metadata: map[string]string{"trellis.dead_letter": "dead." + s.name},
			})
			s.must(s.fetch(c, "flaky "+s.name+"|seen")[0].Ack())
			s.awaitMessages(queue, 1) // the dropped job waits for another worker
			s.awaitMessages(dead, 1)
			dead, err := s.reader.Stream(s.ctx, s.name+"_dead")
			s.must(err)
			const rejected = "rejected by judge: not for you"
			if letter, err := dead.GetMsg(s.ctx, 1); !strings.Contains(fmt.Sprint(err), rejected) {
				s.Errorf("the dead letter is not withheld like its original: %v, %v", letter, err)
			}
			headers, err := dead.CreateConsumer(s.ctx, jetstream.ConsumerConfig{HeadersOnly: true})
			s.must(err)
			letter, err := headers.Next(jetstream.FetchContext(s.ctx))
			s.must(err)
			if reason := letter.Headers().Get("Trellis-Reason"); reason != rejected {
				s.Errorf("the dead letter has the reason %q", reason)
			}
		},
		"split": func(s *site) {
			s.fill(jetstream.WorkQueuePolicy, "split")
			s.settleByLastPart(jetstream.ConsumerConfig{})
		},
		"split with ack all": func(s *site) {
			s.fill(jetstream.LimitsPolicy, "split", "a")
			c := s.consumer(jetstream.ConsumerConfig{AckPolicy: jetstream.AckAllPolicy, AckWait: time.Hour})
			messages := s.fetch(c, "split/1", "split/2", "a|seen")
			s.must(messages[0].DoubleAck(s.ctx))
			s.must(messages[2].DoubleAck(s.ctx))
			s.awaitPending(1)
		},
		"key listing": func(s *site) {
			prefix := "$KV." + s.name + "."
			s.create(jetstream.StreamConfig{
				Name: "KV_" + s.name, Subjects: []string{prefix + ">"}, MaxMsgsPerSubject: 1,
			})
			for _, key := range []string{"hidden.1", "shown", "hidden.2"} {
				_, err := s.owner.Publish(s.ctx, prefix+key, []byte("a"))
				s.must(err)
			}
			kv, err := s.reader.KeyValue(s.ctx, s.name)
			s.must(err)
			if keys, err := kv.Keys(s.ctx); !slices.Equal(keys, []string{"shown"}) || s.ctx.Err() != nil {
				s.Errorf("the keys are %q: %v, %v", keys, err, s.ctx.Err())
			}
		},
		"ack all": func(s *site) {
			s.fill(jetstream.LimitsPolicy, "a", "drop", "reject", "fail", "b")
			c := s.consumer(jetstream.ConsumerConfig{AckPolicy: jetstream.AckAllPolicy, AckWait: time.Hour})
			messages := s.fetch(c, "a|seen", "b|seen")
			s.awaitPending(3) // neither the drop nor the rejection has acknowledged a
			s.must(messages[1].DoubleAck(s.ctx))
			s.awaitPending(1) // nor has b the failed message
		},
	})
}

func TestHeartbeatsLeaveOutDroppedMessages(t *testing.T) {
	t.Parallel()
	server := startInProcess(t, accounts+judgeOnDeliver)
	for policy, want := range map[string]string{"none": "1", "explicit": "2"} {
		t.Run(policy, func(t *testing.T) {
			s := newSite(t, server.Connect(), server.Connect())
			s.fill(jetstream.LimitsPolicy, "drop", "a", "drop", "drop")
			nc := s.reader.Conn()
			sub := natsgo.Subscribe(t, nc, "to."+policy)
			_, err := nc.Request("$JS.API.CONSUMER.CREATE."+s.name, fmt.Appendf(nil,
				`{"stream_name": %q, "config": {"deliver_subject": %q, "ack_policy": %q, "idle_heartbeat": 100000000}}`,
				s.name, sub.Subject, policy), testcluster.Patience)
			s.must(err)
			s.expect(sub, "a|seen")
			poll.Until(t, func() error {
				m, err := sub.NextMsg(testcluster.Patience)
				if err == nil && m.Header.Get("Nats-Last-Consumer") != want {
					err = fmt.Errorf("heartbeat %v, want the sequence %s", m.Header, want)
				}
				return err
			})
		})
	}
}

func TestMirrorAndSourcePassMessagesThatAnExportDrops(t *testing.T) {
	t.Parallel()
	server := startInProcess(t, `accounts {
  APP { jetstream: enabled, users: [{user: app, password: p}], exports: [
    {service: "$JS.API.CONSUMER.>"}, {service: "$JS.FC.>"}, {stream: "g.copy.>"}] }
  GUEST { jetstream: enabled, users: [{user: guest, password: p}], imports: [
    {service: {account: APP, subject: "$JS.API.CONSUMER.>"}, to: "app.API.CONSUMER.>"},
    {service: {account: APP, subject: "$JS.FC.>"}}, {stream: {account: APP, subject: "g.copy.>"}}] }
}
transforms: [ { name: judge, driver: judge, on: export, subjects: "g.>" } ]`)
	app, guest := server.Connect(nats.UserInfo("app", "p")), server.Connect(nats.UserInfo("guest", "p"))
	s, copies := newSite(t, app, app), newSite(t, guest, guest)
	s.fill(jetstream.LimitsPolicy, "drop", "a", "drop", "reject", "b")
	upstream := &jetstream.StreamSource{
		Name: s.name, External: &jetstream.ExternalStream{APIPrefix: "app.API", DeliverPrefix: "g.copy"},
	}
	s.awaitMessages(copies.create(jetstream.StreamConfig{Name: "M", Mirror: upstream}), 2)
	s.awaitMessages(copies.create(jetstream.StreamConfig{Name: "S", Sources: []*jetstream.StreamSource{upstream}}), 2)
}
