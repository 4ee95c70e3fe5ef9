package consumer_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

func TestActionDecidesWhetherAConsumerIsCreatedUpdatedOrRefused(t *testing.T) {
	changed := with(durable(), func(c *config) { c.Description = "changed" })
	ephemeral := config{Name: "C"}
	withThreshold := config{Name: "C", InactiveThreshold: 5 * time.Second}
	type situation struct {
		existing  *config
		requested config
		action    api.ConsumerAction
		want      error
	}
	inEachCase(t, map[string]situation{
		"create a new one":             {nil, changed, api.CreateOnly, nil},
		"create or update a new one":   {nil, changed, api.CreateOrUpdate, nil},
		"update a missing one":         {nil, changed, api.UpdateOnly, api.ErrConsumerDoesNotExist},
		"create the same again":        {&changed, changed, api.CreateOnly, nil},
		"create another":               {new(durable()), changed, api.CreateOnly, api.ErrConsumerAlreadyExists},
		"update":                       {new(durable()), changed, api.UpdateOnly, nil},
		"create or update":             {new(durable()), changed, api.CreateOrUpdate, nil},
		"update what is fixed":         {new(durable()), pushed(api.AckAll), api.UpdateOnly, api.ErrConsumerCreate},
		"create a new ephemeral":       {nil, ephemeral, api.CreateOnly, nil},
		"create an ephemeral again":    {&ephemeral, ephemeral, api.CreateOnly, api.ErrConsumerAlreadyExists},
		"the same, with its threshold": {&ephemeral, withThreshold, api.CreateOnly, nil},
		"update an ephemeral":          {&ephemeral, ephemeral, api.CreateOrUpdate, nil},
	}, func(s *stream, c situation) {
		if c.existing != nil {
			s.create(*c.existing)
		}
		events := s.listen("$JS.EVENT.>")
		info, err := s.request(c.requested, c.action, owner)
		s.fails(err, c.want)
		switch {
		case err != nil:
			s.equal("exists", s.exists("C"), c.existing != nil)
		case c.existing == nil:
			s.contains(events.expectEvents("CREATED")[0].body, `"action":"create"`, `"consumer":"C"`)
			fallthrough
		default:
			s.equal("description", info.Config.Description, c.requested.Description)
			s.equal("stored description", s.info().Config.Description, c.requested.Description)
		}
		events.expectEvents()
	})
}

func TestEphemeralConsumerCanBeCreatedAgainWhereItsThresholdIsKnown(t *testing.T) {
	t.Parallel()
	limited := api.StreamConfig{}
	limited.ConsumerLimits.InactiveThreshold = time.Minute
	for name, o := range map[string]setup{"cluster": {replicated: true}, "limit of the stream": {stream: limited}} {
		t.Run(name, func(t *testing.T) {
			onStreamWith(t, o, func(s *stream) {
				s.create(config{Name: "C"})
				_, err := s.request(config{Name: "C"}, api.CreateOnly, owner)
				s.check(err)
			})
		})
	}
}

func TestInvalidConfigurationsAreRefused(t *testing.T) {
	long := strings.Repeat("n", 256)
	type refusal struct {
		config config
		text   string
	}
	inEachCase(t, map[string]refusal{
		"long durable name":     {named(long, durable()), "too long"},
		"long name":             {config{Name: long}, "too long"},
		"bad filter subject":    {config{FilterSubject: "s..a"}, "invalid"},
		"wildcard dead letter":  {durable(metakey.DeadLetter, "dead.*"), "dead letter subject is not valid"},
		"blank in dead letter":  {durable(metakey.DeadLetter, "dead letter"), "dead letter subject is not valid"},
		"dead letter to API":    {durable(metakey.DeadLetter, "$JS.API.INFO"), "protocol of the server"},
		"dead letter to itself": {durable(metakey.DeadLetter, "s.dead"), "belongs to the stream"},
		"bad filter":            {durable(metakey.Filter, "=="), metakey.Filter},
		"missing transform":     {durable(metakey.Transform, "other"), "no such transform"},
		"order without acks":    {pushed(api.AckAll, metakey.OrderBy, "subject"), "requires the ack policy explicit"},
		"filter with bad order": {durable(metakey.Filter, wanted, metakey.OrderBy, "size"), "want subject"},
	}, func(s *stream, c refusal) {
		s.contains(s.try(c.config), c.text)
		s.equal("consumers", len(s.stored.Consumers()), 0)
	})
}

func TestNameMayHave255Bytes(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(named(strings.Repeat("n", 255), durable()))
	})
}

func TestListsHaveTheVisibleConsumersInOrder(t *testing.T) {
	onStream(t, func(s *stream) {
		names := func(list []*consumer.Consumer) (all []string) {
			for _, c := range list {
				all = append(all, c.Name())
			}
			return all
		}
		for _, name := range []string{"B", "D", "A"} {
			s.create(named(name, durable()))
		}
		s.equal("hidden", s.create(config{Name: "C", Direct: true, DeliverSubject: "out"}).Hidden(), true)
		s.check(s.Delete(s.t.Context(), "D"))
		s.fails(s.Delete(s.t.Context(), "D"), api.ErrConsumerNotFound)
		s.equal("all", names(s.All()), "[A B C]")
		s.equal("visible", names(s.Visible()), "[A B]")
		page, _ := s.Page(1, 5)
		s.equal("page", names(page), "[B]")
		s.equal("counts", []any{s.Count(), s.total.Load()}, "[2 2]")
		s.equal("changes", s.changed.take(), "[B D A C D D]")
		s.pull("1").expect()
		if first, second := s.create(config{}).Name(), s.create(config{}).Name(); first == "" || first == second {
			s.t.Errorf("the server has chosen the names %q and %q", first, second)
		}
	})
}

func TestReportedConfigurationCanBeSentBack(t *testing.T) {
	onStreamWith(t, setup{stream: api.StreamConfig{Replicas: 3}}, func(s *stream) {
		s.create(with(durable(metakey.Filter, wanted), func(c *config) { c.Replicas = 3 }))
		s.equal("replicas", s.info().Config.Replicas, 3)
		s.reconfigure(func(c *api.StreamConfig) { c.Replicas = 1 })
		reported := *s.info().Config
		s.equal("replicas", reported.Replicas, 0)
		s.equal("reported", reported.Metadata[api.ReportPrefix+"passed_over"], "0")
		_, err := s.request(reported, api.CreateOnly, owner)
		s.check(err)
		stored := s.create(reported).Config().Metadata
		s.equal("stored", stored[api.ReportPrefix+"passed_over"], "")
		s.equal("has the API level", stored["_nats.req.level"] != "", true)
	})
}

func TestLimitsCountOnlyOrdinaryConsumers(t *testing.T) {
	onStreamWith(t, setup{stream: api.StreamConfig{MaxConsumers: 3, Replicas: 3}, tierLimit: 2}, func(s *stream) {
		inTier := func(name string, replicas int) config { return config{Durable: name, Replicas: replicas} }
		s.create(config{Name: "hidden", Direct: true, DeliverSubject: "out"})
		s.create(inTier("A", 1))
		s.create(inTier("B", 0))
		s.fails(s.try(inTier("C", 1)), api.ErrMaximumConsumersLimit)
		s.create(inTier("C", 3))
		s.fails(s.try(inTier("D", 3)), api.ErrMaximumConsumersLimit)
		s.fails(s.try(inTier("C", 1)), api.ErrMaximumConsumersLimit)
		s.create(inTier("B", 1))
		s.create(config{Name: "source", Sourcing: true, DeliverSubject: "out"})
		s.create(inTier("B", 3))
		s.fails(s.try(inTier("A", 3)), api.ErrMaximumConsumersLimit)
		s.check(s.Delete(s.t.Context(), "C"))
		s.check(s.Delete(s.t.Context(), "hidden"))
		s.create(inTier("D", 1))
		s.fails(s.try(inTier("E", 3)), api.ErrMaximumConsumersLimit)
	})
}

var workQueue = setup{stream: api.StreamConfig{Retention: api.WorkQueueRetention}}

func filtered(name, filter string) config {
	return with(named(name, durable()), func(c *config) { c.FilterSubject = filter })
}

func TestConsumersOfAWorkQueueShareNoSubject(t *testing.T) {
	onStreamWith(t, workQueue, func(s *stream) {
		s.create(filtered("A", "s.a.*"))
		s.create(filtered("B", "s.b"))
		s.fails(s.try(filtered("C", "s.a.x")), api.ErrConsumerWQConsumerNotUnique)
		s.fails(s.try(durable()), api.ErrConsumerWQMultipleUnfiltered)
		s.fails(s.try(filtered("B", "s.*.x")), api.ErrConsumerWQConsumerNotUnique)
		s.contains(s.try(durable(metakey.Filter, wanted)), "not allowed on a work queue")
		s.create(filtered("A", "s.a.y"))
		s.create(filtered("C", "s.a.x"))
		s.check(s.Delete(s.t.Context(), "B"))
		s.create(with(filtered("D", "s.b"), func(c *config) { c.Metadata[metakey.OrderBy] = "subject" }))
		source := with(filtered("source", "s.b"), func(c *config) { c.Sourcing = true })
		s.create(source)
		s.create(with(source, func(c *config) { c.FilterSubject = "s.>" }))
	})
}

func TestConcurrentRequestsShareACommitAndKeepTheLimits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setup   setup
		created int
	}{
		"no limit":   {setup{}, 6},
		"stream":     {setup{stream: api.StreamConfig{MaxConsumers: 2}}, 2},
		"account":    {setup{tierLimit: 3}, 3},
		"work queue": {workQueue, 1},
	} {
		t.Run(name, func(t *testing.T) {
			c.setup.replicated = true
			onStreamWith(t, c.setup, func(s *stream) {
				s.replica.commitTime.Store(int64(time.Second))
				began := time.Now()
				var requests sync.WaitGroup
				for i := range 12 {
					requests.Go(func() { _, _ = s.request(named(fmt.Sprint(i/2), durable()), api.CreateOnly, owner) })
				}
				requests.Wait()
				s.equal("consumers", []int{s.Count(), len(s.stored.Consumers())}, []int{c.created, c.created})
				if took := time.Since(began); took > 4*time.Second {
					s.t.Errorf("the requests took %v", took)
				}
			})
		})
	}
}

func TestDeposedLeaderAnswersNoRequestFromItsOwnState(t *testing.T) {
	type request func(*stream) error
	t.Parallel()
	for name, send := range map[string]request{
		"repeated create": func(s *stream) error {
			_, err := s.request(durable(), api.CreateOnly, owner)
			return err
		},
		"update without a change": func(s *stream) error { return s.try(durable()) },
		"update":                  func(s *stream) error { return s.try(durable("a", "b")) },
		"refused update":          func(s *stream) error { return s.try(pushed(api.AckAll)) },
		"create":                  func(s *stream) error { return s.try(named("D", durable())) },
		"update of a missing one": func(s *stream) error {
			_, err := s.request(named("D", durable()), api.UpdateOnly, owner)
			return err
		},
		"delete of a missing one": func(s *stream) error { return s.Delete(s.t.Context(), "D") },
	} {
		t.Run(name, func(t *testing.T) {
			onStreamWith(t, setup{replicated: true}, func(s *stream) {
				s.create(durable())
				s.replica.deposed.Store(true)
				s.fails(send(s), engine.ErrFollowing)
			})
		})
	}
}

func TestEachChangeTakesOneCommit(t *testing.T) {
	onStreamWith(t, setup{replicated: true}, func(s *stream) {
		s.replica.commitTime.Store(int64(time.Second))
		began := time.Now()
		s.create(durable())
		c := s.create(durable("a", "b"))
		s.check(c.Pause(s.t.Context(), began.Add(time.Hour)))
		s.check(s.Delete(s.t.Context(), "C"))
		s.equal("time", time.Since(began), 4*time.Second)
	})
}

func TestConsumersAreCheckedTogetherBeforeAnyIsCreated(t *testing.T) {
	t.Parallel()
	a, b, all, source := new(filtered("A", "s.a")), new(filtered("B", "s.b")), new(durable()), &config{Sourcing: true}
	sources := func(n int) (list []*config) {
		for range n {
			list = append(list, source)
		}
		return list
	}
	two := setup{stream: api.StreamConfig{MaxConsumers: 2}}
	for name, c := range map[string]struct {
		setup   setup
		configs []*config
		want    error
	}{
		"no limits":              {setup{}, append(sources(1025), a, b, all), nil},
		"at the stream's limit":  {two, append(sources(1024), a, b), nil},
		"over it":                {two, []*config{a, b, all}, api.ErrMaximumConsumersLimit},
		"too many sources":       {two, sources(1025), api.ErrConsumerCreate},
		"at the account's limit": {setup{tierLimit: 2}, []*config{a, b, {Replicas: 3}}, nil},
		"over that":              {setup{tierLimit: 2}, []*config{a, b, all}, api.ErrMaximumConsumersLimit},
		"sources in an account":  {setup{tierLimit: 2}, sources(1025), api.ErrConsumerCreate},
		"distinct filters":       {workQueue, []*config{a, b, source}, nil},
		"overlapping filters":    {workQueue, []*config{all, b}, api.ErrConsumerWQConsumerNotUnique},
	} {
		s := &stream{setup: c.setup}
		s.config.Store(&c.setup.stream)
		if err := consumer.CheckTogether(frontend{s}, c.configs); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestStreamWithALimitHasRoomFor1024MirrorsAndSources(t *testing.T) {
	onStreamWith(t, setup{stream: api.StreamConfig{MaxConsumers: 2}}, func(s *stream) {
		s.create(durable())
		downstream := func(n int) error {
			c := config{Name: fmt.Sprint(n), Direct: n%2 == 0, Sourcing: n%2 != 0, DeliverSubject: "out"}
			_, err := s.request(c, api.CreateOnly, owner)
			return err
		}
		for n := range 1024 {
			s.check(downstream(n))
		}
		s.contains(downstream(-1), "at most 1024 mirrors and sources")
		s.contains(downstream(-2), "at most 1024 mirrors and sources")
		s.create(named("D", durable()))
		s.reconfigure(func(c *api.StreamConfig) { c.MaxConsumers = 0 })
		s.check(downstream(-1))
	})
}

// ofSource is what a source in the stream COPY requests.
func ofSource() config {
	return config{
		Name: "C", Direct: true, Sourcing: true, DeliverSubject: "out", InactiveThreshold: time.Hour, MaxDeliver: 1,
		FlowControl: true, IdleHeartbeat: time.Second, AckWait: time.Hour,
		Metadata: metadata{wire.SourceMetadataPrefix + "stream": "COPY", wire.SourceMetadataPrefix + "acc": account},
	}
}

func TestEachAttemptOfASourceGetsItsOwnConsumerWithLimitsRetention(t *testing.T) {
	onStream(t, func(s *stream) {
		first := s.create(ofSource())
		s.reconfigure(func(c *api.StreamConfig) { c.ConsumerLimits.InactiveThreshold = time.Minute })
		second := s.create(ofSource())
		s.equal("consumers", []int{len(s.All()), s.Count()}, "[2 0]")
		s.equal("thresholds", []any{first.Config().InactiveThreshold, second.Config().InactiveThreshold},
			"[1h0m0s 1m0s]")
		s.restart()
		s.equal("consumers", len(s.All()), 0)
	})
}

var interest = setup{stream: api.StreamConfig{Retention: api.InterestRetention}}

func TestSourceOfAnInterestStreamRewindsItsDurableConsumer(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		c := s.create(ofSource()).Config()
		s.equal("consumer", []any{c.Durable, c.AckPolicy, c.InactiveThreshold}, []any{"C", api.AckFlowControl, "0s"})
		out := s.listen("out")
		s.add("1", "2")
		out.expect("1", "2")
		elapse(1100 * time.Millisecond)
		var request message
		for _, m := range out.take() {
			if m.reply != "" {
				request = m
			}
		}
		upToFirst := headerBlock(wire.HeaderLastStream+": 1", wire.HeaderLastConsumer+": 1")
		s.publish(message{subject: "$JS.FC.S.C.other", header: upToFirst})
		s.expectProgress(progress{delivered: 2, unacked: 2})
		s.publish(message{subject: request.reply, header: upToFirst})
		s.expectProgress(progress{floor: 1, delivered: 2, unacked: 1})
		out.leave()

		info, err := s.request(with(ofSource(), func(c *config) {
			c.DeliverSubject = "next"
			c.DeliverPolicy = api.DeliverByStartSequence
			c.StartSequence = 3
		}), api.CreateOrUpdate, owner)
		s.check(err)
		s.equal("restart", info.Delivered, api.SequencePair{Stream: 1})
		s.listen("next").expect("2")
	})
}

func TestSourceReplacesOnlyItsOwnConsumerOfNATSServer(t *testing.T) {
	t.Parallel()
	old := wire.NATSSourceConsumer("COPY", account, "", "")
	for name, c := range map[string]struct {
		existing config
		stays    bool
	}{
		"its own":       {config{Durable: old, Sourcing: true}, false},
		"of a client":   {config{Durable: old}, true},
		"other filters": {config{Durable: old, Sourcing: true, FilterSubject: "s.a"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			onStreamWith(t, interest, func(s *stream) {
				s.create(c.existing)
				s.create(ofSource())
				s.equal("stays", s.exists(old), c.stays)
			})
		})
	}
}

func TestUpdateMovesPendingMessagesToANewDeliverSubject(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(pushed(api.AckExplicit))
		old, next := s.listen("out"), s.listen("next")
		s.add("1")
		old.expect("1")
		moved := with(pushed(api.AckExplicit), func(c *config) { c.DeliverSubject = "next" })
		s.fails(s.try(moved), api.ErrConsumerNameExist)
		old.leave()
		s.create(moved)
		next.expect("1#2")
		next.leave()
		s.add("2")
		s.listen("next").expect("2")
	})
}

func TestPauseOutlastsUpdatesAndRestartsAndIsAnnounced(t *testing.T) {
	onStream(t, func(s *stream) {
		events, out := s.listen("$JS.EVENT.ADVISORY.CONSUMER.PAUSE.S.C"), s.listen("out")
		until := time.Now().Add(time.Minute)
		c := s.create(with(pushed(api.AckNone), func(c *config) { c.PauseUntil = until }))
		s.contains(events.expectEvents("PAUSE")[0].body, `"paused":true`)
		s.check(c.Pause(s.t.Context(), until))
		events.expectEvents()
		s.create(pushed(api.AckNone, "a", "b"))
		s.contains(events.expectEvents("PAUSE")[0].body, `"paused":true`)
		s.add("1")
		s.restart()
		elapse(59 * time.Second)
		s.equal("remaining", s.info().PauseRemaining, time.Second)
		out.expect()
		elapse(time.Second)
		out.expect("1")
		s.contains(events.expectEvents("PAUSE")[0].body, `"paused":false`)
		s.restart()
		events.expectEvents()

		c = must(s.Get("C"))
		s.check(c.Pause(s.t.Context(), time.Now().Add(time.Hour)))
		s.add("2")
		out.expect()
		s.check(c.Pause(s.t.Context(), time.Time{}))
		out.expect("2")
		events.expectEvents("PAUSE", "PAUSE")
	})
}

func TestResetStaysWithinTheDeliverPolicy(t *testing.T) {
	type start struct {
		policy  api.DeliverPolicy
		allowed []uint64
	}
	inEachCase(t, map[string]start{
		"all":      {api.DeliverAll, []uint64{1, 2, 3}},
		"sequence": {api.DeliverByStartSequence, []uint64{2, 3}},
		"time":     {api.DeliverByStartTime, []uint64{2, 3}},
		"new":      {api.DeliverNew, nil},
	}, func(s *stream, want start) {
		s.add("1")
		elapse(time.Second)
		c := s.create(with(durable(), func(c *config) {
			c.DeliverPolicy = want.policy
			if want.policy == api.DeliverByStartSequence {
				c.StartSequence = 2
			} else if want.policy == api.DeliverByStartTime {
				c.StartTime = new(time.Now())
			}
		}))
		// The start is first ahead of the stream, and then within it.
		for _, added := range [][]string{nil, {"2", "3"}} {
			if added != nil {
				s.add(added...)
			}
			var allowed []uint64
			for seq := uint64(1); seq <= 3; seq++ {
				if info, err := c.Reset(s.t.Context(), seq); err == nil {
					allowed = append(allowed, seq)
					s.equal("floor", info.AckFloor, api.SequencePair{Stream: seq - 1})
				}
			}
			s.equal("allowed", allowed, want.allowed)
		}
	})
}

func TestResetWithoutASequenceGoesBackToTheAckFloor(t *testing.T) {
	onStream(t, func(s *stream) {
		c := s.create(durable())
		s.add("1", "2", "3")
		received := s.pull("3").expect("1", "2", "3")
		s.ack(received[0], received[2])
		must(c.Reset(s.t.Context(), 0))
		info := s.info()
		s.equal("no activity", info.Delivered.LastActive.IsZero() && info.AckFloor.LastActive.IsZero(), true)
		s.pull("3").expect("2", "3")
	})
}

func TestConsumerThatThisVersionCannotReadStaysOfflineUntilItIsDeleted(t *testing.T) {
	onStream(t, func(s *stream) {
		s.equal("no reasons", s.OfflineReasons() == nil, true)
		for name, document := range map[string]string{
			"C": `{"config":{"of_tomorrow":1}}`, "D": `{"config":{"metadata":{"_nats.req.level":"99"}}}`,
		} {
			must(s.stored.AddConsumer(s.t.Context(), name, engine.ConsumerSettings{}, []byte(document)))
		}
		s.restart()
		s.contains(s.OfflineReasons(), "of_tomorrow", "99")
		for _, action := range []api.ConsumerAction{api.CreateOnly, api.UpdateOnly, api.CreateOrUpdate} {
			_, err := s.request(durable(), action, owner)
			s.fails(err, api.ErrConsumerOfflineReason)
		}
		s.equal("described", consumer.Describe("S", s.stored.Consumer("C"), 0) != nil, false)
		s.check(s.Delete(s.t.Context(), "C"))
		s.create(durable())
		s.equal("reasons", len(s.OfflineReasons()), 1)
	})
}

func TestOnlyConsumersInMemoryAreLostInARestart(t *testing.T) {
	type storage struct {
		stream api.Storage
		config config
		stays  bool
	}
	inMemory := with(durable(), func(c *config) { c.MemoryStorage = true })
	inEachCase(t, map[string]storage{
		"file":             {api.FileStorage, durable(), true},
		"ephemeral":        {api.FileStorage, config{Name: "C"}, true},
		"memory consumer":  {api.FileStorage, inMemory, false},
		"stream in memory": {api.MemoryStorage, durable(), false},
	}, func(s *stream, c storage) {
		s.reconfigure(func(config *api.StreamConfig) { config.Storage = c.stream })
		s.create(c.config)
		s.restart()
		s.equal("stays", s.exists("C"), c.stays)
	})
}
