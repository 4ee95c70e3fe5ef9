package consumer_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// These tests are about consumers that come from elsewhere: a snapshot, a definition, the files of nats-server, or the
// info of another system. Each checks what the consumer delivers afterwards.

// drain returns all that the consumer C can deliver now.
func (s *stream) drain() (bodies []string) {
	in := s.pull("1000")
	defer in.leave()
	for _, m := range in.take() {
		bodies = append(bodies, m.String())
	}
	return bodies
}

// expectResolved checks that the consumer C has its name, the stream's replicas and the API level that it needs.
func (s *stream) expectResolved() {
	s.t.Helper()
	c := must(s.Get("C")).Config()
	s.equal("configuration", []any{c.Name, c.Replicas, c.Metadata["_nats.req.level"] != ""}, "[C 0 true]")
}

func TestRestoredConsumerGoesOnWhereItsSnapshotWasTaken(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		selective := durable(metakey.OrderBy, "subject", metakey.Filter, "true")
		s.create(with(selective, func(c *config) { c.MaxDeliver = 3 }))
		s.add("s.a acked", "s.b exhausted", "s.c repeated", "s.d pending", "s.d held")
		received := s.pull("4").expect("acked", "exhausted", "repeated", "pending")
		s.ack(received[0])
		s.answer("-NAK", received[1:3]...)
		s.answer("-NAK", s.pull("2").expect("exhausted#2", "repeated#2")[0])
		s.answer("-NAK", s.pull("1").expect("exhausted#3")...)
		s.equal("now", s.drain(), "[]")
		s.add("s.e new")
		before, snapshots := s.info(), must(s.Snapshot(6))

		snapshots[0].Name = "copy"
		snapshots[0].Document = []byte(strings.Replace(string(snapshots[0].Document), `"C"`, `"copy"`, 1))
		s.check(s.Restore(s.t.Context(), snapshots[0]))
		snapshots = must(s.Snapshot(6))
		s.check(s.Delete(s.t.Context(), "C"))
		s.equal("kept messages", s.stored.State().Messages, 5)
		s.equal("state", stateIn(snapshots[1]), stateIn(snapshots[0]))
		s.check(s.Restore(s.t.Context(), snapshots[0]))

		s.expectProgress(progressOf(before))
		s.equal("now", s.drain(), "[new]")
		elapse(ackWait)
		received = s.pull("3").expect("repeated#3", "pending#2", "new#2")
		s.ack(received...)
		s.equal("at last", s.drain(), "[held]")
		s.check(errors.Join(s.Delete(s.t.Context(), "C"), s.Delete(s.t.Context(), "copy")))
	})
}

// stateIn returns the acknowledgement state in a snapshot.
func stateIn(from consumer.Snapshot) string {
	_, state, _ := strings.Cut(string(from.Document), `"state":`)
	return state
}

func TestMessageThatWasGivenUpAfterOneDeliveryStaysInARestoredInterestStream(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		s.create(with(durable(), func(c *config) { c.MaxDeliver = 1 }))
		s.add("1")
		s.answer("-NAK", s.pull("1").expect("1")...)
		s.contains(stateIn(must(s.Snapshot(1))[0]), `"redelivered":{"1":1}`)
	})
}

func TestSnapshotIsCheckedLikeARequestButMayPublishIntoItsOwnStream(t *testing.T) {
	type restored struct{ name, config, failure string }
	const acks = `"durable_name":"C","ack_policy":"explicit",`
	inEachCase(t, map[string]restored{
		"more replicas":     {"C", `"num_replicas":3`, ""},
		"own dead letters":  {"C", acks + `"metadata":{"trellis.dead_letter":"s.dead"}`, ""},
		"own forward":       {"C", acks + `"metadata":{"trellis.forward":"s.to"}`, ""},
		"missing transform": {"C", `"metadata":{"trellis.transform":"other"}`, ""},
		"no name":           {"", ``, "no name"},
		"malformed":         {"C", `,`, "invalid character"},
		"bad filter":        {"C", `"filter_subject":"a..b"`, "invalid"},
		"bad dead letters":  {"C", acks + `"metadata":{"trellis.dead_letter":"*"}`, "not valid"},
		"bad order":         {"C", `"metadata":{"trellis.order_by":"subject"}`, "ack policy explicit"},
	}, func(s *stream, c restored) {
		err := s.Restore(s.t.Context(),
			consumer.Snapshot{Name: c.name, Document: []byte(`{"config":{` + c.config + `}}`)})
		if c.failure != "" {
			s.contains(err, c.failure)
			return
		}
		s.check(err)
		s.expectResolved()
	})
}

func TestRestoreKeepsToTheLimits(t *testing.T) {
	t.Parallel()
	limits := map[string]setup{"stream": {stream: api.StreamConfig{MaxConsumers: 1}}, "account": {tierLimit: 1}}
	for name, o := range limits {
		t.Run(name, func(t *testing.T) {
			onStreamWith(t, o, func(s *stream) {
				s.create(forwarding())
				s.fails(s.Restore(s.t.Context(), consumer.Snapshot{Name: "D", Document: []byte("{}")}),
					api.ErrMaximumConsumersLimit)
			})
		})
	}
}

func TestOnlyConsumersThatNoClientReplacesHaveADefinition(t *testing.T) {
	onStreamWith(t, setup{replicated: true}, func(s *stream) {
		ordered := config{MemoryStorage: true, Replicas: 1}
		orderedPush := with(ordered, func(c *config) {
			c.DeliverSubject = "out"
			c.FlowControl = true
			c.IdleHeartbeat = time.Second
		})
		for name, c := range map[string]struct {
			config  config
			defined bool
		}{
			"ordered":         {ordered, false},
			"ordered push":    {orderedPush, false},
			"mirror":          {config{Direct: true, DeliverSubject: "out"}, false},
			"durable":         {named("D", ordered), true},
			"with acks":       {with(ordered, func(c *config) { c.AckPolicy = api.AckAll }), true},
			"on disk":         {config{Replicas: 1}, true},
			"replicated":      {config{MemoryStorage: true}, true},
			"no flow control": {with(ordered, func(c *config) { c.DeliverSubject = "out" }), true},
			"queue group":     {with(orderedPush, func(c *config) { c.DeliverGroup = "g" }), true},
		} {
			definition := consumer.Definition(s.stored.Consumer(s.create(c.config).Name()))
			s.equal(name, definition != nil, c.defined)
			s.equal(name+" is durable", consumer.IsDurable(definition), name == "durable")
		}
		s.equal("of none", consumer.Definition(nil) == nil, true)
	})
}

func TestDefinitionUpdatesItsConsumerAndReplacesAnEarlierOne(t *testing.T) {
	onStream(t, func(s *stream) {
		definitionOf := func(c config) []byte { return consumer.Definition(s.stored.Consumer(s.create(c).Name())) }
		define := func(definition []byte) {
			s.Close()
			s.reload()
			s.check(consumer.Define(s.t.Context(), s.stored, "C", definition))
			s.serveStored()
		}
		earlier := definitionOf(with(durable(), func(c *config) { c.DeliverPolicy = api.DeliverNew }))
		s.check(s.Delete(s.t.Context(), "C"))
		elapse(time.Second)
		all, narrow := definitionOf(durable()), definitionOf(filtered("C", "s.a"))
		listed := definitionOf(with(durable(), func(c *config) { c.FilterSubjects = []string{"s.a", "s.b"} }))
		selective := definitionOf(durable(metakey.Filter, wanted))
		decoded, created := consumer.DecodeDefinition(narrow)
		s.equal("decoded", []any{decoded.FilterSubject, created.Equal(time.Now())}, "[s.a true]")
		for i, other := range [][]byte{selective, narrow, listed, earlier, nil} {
			s.equal(fmt.Sprint("same interest ", i),
				[]bool{consumer.SameInterest(all, other), consumer.SameInterest(other, all)}, []bool{i == 0, i == 0})
		}

		s.add("1", "2")
		s.equal("deliveries", s.drain(), "[2]")
		define(narrow)
		define(narrow)
		s.add("s.b 3", "4")
		s.equal("after an update", s.drain(), "[4]")
		define(earlier)
		s.equal("of a consumer for new messages", s.drain(), "[1 2 3 4]")

		later := []byte(`{"of_tomorrow":1}`)
		define(later)
		s.contains(s.OfflineReasons(), "of_tomorrow")
		decoded, _ = consumer.DecodeDefinition(later)
		s.equal("decoded", decoded.Durable, "")
		define(all)
		s.equal("the unreadable one has retained all", s.drain(), "[1 2 3 4]")
	})
}

func TestDefinedConsumerDoesNotWaitForASequenceThatItsStreamHasLost(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(durable(), func(c *config) {
			c.DeliverPolicy = api.DeliverByStartSequence
			c.StartSequence = 100
		}))
		definition := consumer.Definition(s.stored.Consumer("C"))
		s.check(s.Delete(s.t.Context(), "C"))
		s.add("1")
		s.check(consumer.Define(s.t.Context(), s.stored, "C", definition))
		s.restart()
		s.add("2")
		s.equal("deliveries", s.drain(), "[2]")
	})
}

// addOverTime stores the messages from first to last, with a second before each.
func (s *stream) addOverTime(first, last int) {
	for _, body := range numbers(first, last) {
		elapse(time.Second)
		s.add(body)
	}
}

func TestConsumerFromTheFilesOfNATSServerSkipsNoMessage(t *testing.T) {
	type (
		position = natsstore.Position
		state    = natsstore.ConsumerState
		pending  = map[uint64]natsstore.Delivery
		files    struct {
			config    string
			state     *state
			stateLost bool
			want      string // with the message 5, which comes after the import
		}
	)
	at := func(consumer, stream uint64) position { return position{Consumer: consumer, Stream: stream} }
	inEachCase(t, map[string]files{
		"no state":         {``, nil, false, "[1 2 3 4 5]"},
		"new":              {`,"deliver_policy":"new"`, nil, false, "[3 4 5]"},
		"last":             {`,"deliver_policy":"last"`, nil, false, "[4 5]"},
		"last, state lost": {`,"deliver_policy":"last"`, nil, true, "[3 4 5]"},
		"all, state lost":  {``, nil, true, "[1 2 3 4 5]"},
		"pending": {`,"num_replicas":3`, &state{
			Delivered: at(4, 3), Pending: pending{1: {Sequence: 1}, 3: {Sequence: 3}},
			Redelivered: map[uint64]uint64{3: 1},
		}, false, "[1#2 3#3 4 5]"},
		"ahead of the stream": {``, &state{
			Delivered: at(9, 9), Pending: pending{4: {Sequence: 4}, 5: {Sequence: 5}},
		}, false, "[4#2 5]"},
		"impossible consumer sequences": {``, &state{
			Delivered: at(0, 2), Pending: pending{1: {Sequence: 0}, 2: {Sequence: 7}},
		}, false, "[1#2 2#2 3 4 5]"},
		"waits for its start": {`,"deliver_policy":"by_start_sequence","opt_start_seq":6`, &state{
			Delivered: at(0, 5),
		}, false, "[]"},
	}, func(s *stream, c files) {
		s.addOverTime(1, 2)
		created := time.Now().Add(time.Millisecond).UTC().Format(time.RFC3339Nano)
		s.addOverTime(3, 4)
		imported := must(consumer.DecodeImported(&natsstore.Consumer{
			Name: "C", State: c.state, StateLost: c.stateLost,
			Config: fmt.Appendf(nil, `{"Created":%q,"Name":"C","durable_name":"C","ack_policy":"explicit"%s}`,
				created, c.config),
		}, s.config.Load()))
		s.check(imported.Store(s.t.Context(), s.stored))
		s.restart()
		s.add("5")
		elapse(time.Second)
		s.equal("deliveries", s.drain(), c.want)
		s.expectResolved()
	})
}

func TestImportAcceptsPendingMessagesThatNeedNoDelivery(t *testing.T) {
	inEachCase(t, map[string]string{"removed": "explicit", "no acks": "none"}, func(s *stream, policy string) {
		s.add("1", "2", "3")
		if policy != "none" {
			s.check(errors.Join(s.stored.Remove(s.t.Context(), 1, false), s.stored.Remove(s.t.Context(), 3, false)))
		}
		imported := must(consumer.DecodeImported(&natsstore.Consumer{
			Name: "C", Config: fmt.Appendf(nil, `{"ack_policy":%q}`, policy),
			State: &natsstore.ConsumerState{
				Delivered: natsstore.Position{Consumer: 3, Stream: 3},
				Pending:   map[uint64]natsstore.Delivery{1: {Sequence: 1}, 3: {Sequence: 3}},
			},
		}, s.config.Load()))
		s.check(imported.Store(s.t.Context(), s.stored))
	})
}

func TestImportLeavesOutTheConsumersOfMirrorsAndRefusesLaterVersions(t *testing.T) {
	t.Parallel()
	for text, fails := range map[string]bool{
		`{"direct":true}`: false, `{"of_tomorrow":1}`: true, `{"metadata":{"_nats.req.level":"99"}}`: true,
	} {
		imported, err := consumer.DecodeImported(&natsstore.Consumer{Name: "C", Config: []byte(text)},
			&api.StreamConfig{})
		if (err != nil) != fails || !fails && imported != nil {
			t.Errorf("%s gives %v, %v", text, imported, err)
		}
	}
}

func pair(consumer, stream uint64) api.SequencePair {
	return api.SequencePair{Consumer: consumer, Stream: stream}
}

func TestMigratedConsumerSkipsNoMessageAndRepeatsFew(t *testing.T) {
	type info = api.ConsumerInfo
	// The stream has the messages 1 to 6, and the consumer was created between 2 and 3.
	type migration struct {
		change func(c *config, created time.Time)
		info   info
		want   string
	}
	policy := func(p api.DeliverPolicy) func(*config, time.Time) {
		return func(c *config, _ time.Time) { c.DeliverPolicy = p }
	}
	startAt := func(seq uint64) func(*config, time.Time) {
		return func(c *config, _ time.Time) {
			c.DeliverPolicy = api.DeliverByStartSequence
			c.StartSequence = seq
		}
	}
	startAfter := func(d time.Duration) func(*config, time.Time) {
		return func(c *config, created time.Time) {
			c.DeliverPolicy = api.DeliverByStartTime
			c.StartTime = new(created.Add(d))
		}
	}
	all := policy(api.DeliverAll)
	twoPending := info{Delivered: pair(4, 4), AckFloor: pair(2, 2), NumAckPending: 2}
	noFloor := func(deliveries, last uint64) info { return info{Delivered: pair(deliveries, last), NumAckPending: 1} }
	inEachCase(t, map[string]migration{
		"unused":           {all, info{}, "[1 2 3 4 5 6 7]"},
		"all acknowledged": {all, info{Delivered: pair(4, 4), AckFloor: pair(2, 2)}, "[5 6 7]"},
		"pending":          {all, twoPending, "[3#2 4#2 5 6 7]"},
		"ahead":            {all, info{Delivered: pair(9, 9), AckFloor: pair(8, 8), NumAckPending: 1}, "[7]"},
		"no acks":          {func(c *config, _ time.Time) { c.AckPolicy = api.AckNone }, twoPending, "[5 6 7]"},
		"one delivery":     {func(c *config, _ time.Time) { c.MaxDeliver = 1 }, twoPending, "[3 4 5 6 7]"},
		"too many pending": {func(c *config, _ time.Time) { c.MaxAckPending = 1 }, twoPending, "[3]"},
		"as many as fit":   {func(c *config, _ time.Time) { c.MaxAckPending = 2 }, twoPending, "[3#2 4#2]"},
		"filter": {func(c *config, _ time.Time) { c.Metadata[metakey.Filter] = "json != 5" },
			info{Delivered: pair(4, 4), AckFloor: pair(2, 2)}, "[3 4 6 7]"},
		"no floor":                  {all, noFloor(1, 2), "[1#2 2#2 3 4 5 6 7]"},
		"no delivery":               {all, noFloor(0, 2), "[1 2 3 4 5 6 7]"},
		"unused, from a sequence":   {startAt(5), info{NumPending: 9}, "[5 6 7]"},
		"waits for its sequence":    {startAt(8), info{Delivered: pair(0, 7)}, "[]"},
		"no floor, from a sequence": {startAt(4), noFloor(9, 5), "[4#2 5#2 6 7]"},
		"unused, from a time":       {startAfter(2 * time.Second), info{NumPending: 2}, "[5 6 7]"},
		"its time was to come":      {startAfter(2 * time.Second), info{NumPending: 4}, "[1 2 3 4 5 6 7]"},
		"no floor, from a time":     {startAfter(-time.Second), noFloor(1, 3), "[2#2 3#2 4 5 6 7]"},
		"no floor, a later time":    {startAfter(2 * time.Second), noFloor(1, 4), "[3#2 4#2 5 6 7]"},
		"no floor, new":             {policy(api.DeliverNew), noFloor(1, 4), "[3#2 4#2 5 6 7]"},
		"no floor, new, by count":   {policy(api.DeliverNew), noFloor(3, 4), "[2#2 3#2 4#2 5 6 7]"},
		"floor, new": {policy(api.DeliverNew),
			info{Delivered: pair(1, 3), AckFloor: pair(1, 1), NumAckPending: 1}, "[2#2 3#2 4 5 6 7]"},
		"no floor, last":         {policy(api.DeliverLast), noFloor(2, 3), "[2#2 3#2 4 5 6 7]"},
		"no floor, unknown last": {policy(api.DeliverLast), noFloor(1, 3), "[1#2 2#2 3#2 4 5 6 7]"},
		"last per subject": {func(c *config, _ time.Time) {
			c.DeliverPolicy = api.DeliverLastPerSubject
			c.FilterSubject = "s.>"
		}, info{NumPending: 5}, "[2 3 4 5 6 7]"},
		"last per subject, misled": {func(c *config, _ time.Time) {
			c.DeliverPolicy = api.DeliverLastPerSubject
			c.FilterSubject = "s.>"
		}, info{NumPending: 6}, "[1 2 3 4 5 6 7]"},
	}, func(s *stream, c migration) {
		s.addOverTime(1, 2)
		c.info.Created = time.Now().Add(time.Millisecond)
		s.addOverTime(3, 6)
		c.info.Name = "C"
		c.info.Config = new(durable())
		c.info.Config.Replicas = 3
		c.change(c.info.Config, c.info.Created)
		s.check(s.StoreMigrated(s.t.Context(), &c.info, nil, 0))
		s.restart()
		s.add("7")
		elapse(time.Second)
		s.equal("deliveries", s.drain(), c.want)
		s.expectResolved()
	})
}

func TestMigratedConsumerHoldsWhatItMayHaveGivenUp(t *testing.T) {
	type migration struct {
		policy                  api.AckPolicy
		maxDeliver, redelivered int
		givenUpTo               uint64
		want                    string
	}
	inEachCase(t, map[string]migration{
		"nothing redelivered": {api.AckExplicit, 3, 0, 9, "[3 awaits]"},
		"redelivered":         {api.AckExplicit, 3, 1, 9, "[1 exhausted 2 exhausted 3 awaits]"},
		"only the first":      {api.AckExplicit, 3, 1, 1, "[1 exhausted 3 awaits]"},
		"one delivery":        {api.AckExplicit, 1, 0, 9, "[1 exhausted 2 exhausted]"},
		"no acks":             {api.AckNone, 0, 1, 9, "[]"},
	}, func(s *stream, c migration) {
		s.add(numbers(1, 4)...)
		s.check(s.StoreMigrated(s.t.Context(), &api.ConsumerInfo{
			Name: "C", Config: &config{Durable: "C", AckPolicy: c.policy, MaxDeliver: c.maxDeliver},
			Delivered: pair(5, 3), AckFloor: pair(4, 2), NumAckPending: 1, NumRedelivered: c.redelivered,
		}, nil, c.givenUpTo))
		var got []any
		for _, m := range s.stored.Consumer("C").Backup(4).Unsettled {
			got = append(got, m.Seq, map[bool]string{true: "exhausted", false: "awaits"}[m.GivenUp])
		}
		s.equal("unsettled", got, c.want)
	})
}

func TestMigratedConsumerWaitsADayForItsFirstClient(t *testing.T) {
	type wait struct {
		act  func(*stream)
		left time.Duration
	}
	inEachCase(t, map[string]wait{
		"update and restart": {func(s *stream) {
			s.create(expiring(durable("a", "b")))
			s.restart()
		}, 23*time.Hour + threshold},
		"client": {func(s *stream) { s.pull(`{"no_wait":true}`) }, threshold},
	}, func(s *stream, c wait) {
		s.check(s.StoreMigrated(s.t.Context(), &api.ConsumerInfo{Name: "C", Config: new(expiring(durable()))}, nil, 0))
		s.restart()
		elapse(time.Hour)
		c.act(s)
		s.expectDeletionIn(c.left)
	})
}

func TestMigratedSourceResumesAfterWhatItHasCopied(t *testing.T) {
	onStream(t, func(s *stream) {
		s.add("1", "2", "3")
		s.check(s.StoreMigratedDownstream(s.t.Context(), new(ofSource()), 2))
		s.restart()
		s.listen("out").expect("3")
		s.equal("ack policy", s.info().Config.AckPolicy, api.AckFlowControl)
	})
}

func TestMigratedConsumersAreCheckedTogetherWithTheStoredOnes(t *testing.T) {
	onStreamWith(t, setup{stream: api.StreamConfig{MaxConsumers: 2}}, func(s *stream) {
		s.create(durable())
		infos := func(configs ...config) (list []*api.ConsumerInfo) {
			for _, c := range configs {
				list = append(list, &api.ConsumerInfo{Name: c.Durable, Config: &c})
			}
			return list
		}
		a, b := named("A", durable(metakey.Filter, wanted)), named("B", durable())
		s.check(s.CheckMigrated(infos(a, durable()), 1024, false))
		s.check(s.CheckMigrated(infos(a, b), 0, true))
		s.fails(s.CheckMigrated(infos(a, b), 0, false), api.ErrMaximumConsumersLimit)
		s.contains(s.CheckMigrated(nil, 1025, false), "at most 1024")
		s.contains(s.CheckMigrated(infos(filtered("A", "a..b")), 0, false), `consumer "A": `)
		s.contains(s.CheckMigrated(infos(pushed(api.AckAll, metakey.OrderBy, "subject")), 0, false), `consumer "C": `)
		s.check(consumer.About("C", nil))

		rules, log := &api.ConsumerPlace{Stream: s.config.Load()}, slog.New(slog.DiscardHandler)
		for _, c := range []config{{Name: "a.b"}, {Name: strings.Repeat("n", 256)}, {Name: "C", Direct: true}} {
			s.contains(consumer.ResolveMigrated(log, &c, rules), "invalid name, or is direct")
		}
		longest := config{Name: strings.Repeat("n", 255), Replicas: 1}
		s.check(consumer.ResolveMigrated(log, &longest, rules))
		s.equal("replicas", longest.Replicas, 1)
	})
}
