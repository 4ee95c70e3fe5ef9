package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestStreamIsCreatedWhollyOrNotAtAll(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		s := newServer(t)
		settings := engine.Settings{Store: "main", FirstSequence: 2}
		err := failing(s, func() (err error) {
			s.stream, err = s.engine.Create(t.Context(), named("S"), settings, nil, s.frontend)
			return err
		})
		if err != nil {
			wantError(t, err, errInjected)
			s.elapse(time.Second)
			want(t, "streams", len(s.engine.Streams()), 0)
			s.wantEmpty("main")
			return
		}
		want(t, "catalogue", s.placed(), "[main]")
		s.crash()
		want(t, "first sequence", s.try("a", nil).Seq, 2)
	})
}

func TestStreamsAndConsumersKeepTheirTimesOfCreation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer(t)
		now := s.clock.Now()
		for i, name := range []string{"c", "a", "d", "b"} {
			s.create(name, engine.Settings{Created: now.Add(-time.Duration(1+i) * time.Hour)})
		}
		want(t, "time in the settings", s.stream.Settings().Created.IsZero(), true)
		s.create("new", engine.Settings{})
		s.elapse(time.Second)
		s.consumer("c", engine.ConsumerSettings{})
		s.reboot()
		var ages []string
		for _, stream := range s.engine.Recovered() {
			ages = append(ages, fmt.Sprint(stream.Name().Stream, ":", now.Sub(stream.Created())))
		}
		want(t, "ages", ages, "[b:4h0m0s d:3h0m0s a:2h0m0s c:1h0m0s new:0s]")
		want(t, "age of the consumer", now.Sub(s.stream.Consumer("c").Created()), -time.Second)
	})
}

func TestUpdateKeepsWhatIsFixedAtCreation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		fixed := engine.Settings{Store: "main", Overhead: 10, HeaderOverhead: 4, FirstSequence: 5, Origin: "origin"}
		s := serverWith(t, fixed)
		s.update(engine.Settings{Overhead: 1, HeaderOverhead: 1, FirstSequence: 1, Origin: "other"})
		want(t, "settings", s.stream.Settings(), fixed)
		if s.stream.Update(t.Context(), engine.Settings{Store: "unknown", MaxMessages: 1}, nil) == nil {
			t.Error("an unknown store was accepted")
		}
		s.reboot()
		want(t, "settings after a restart", s.stream.Settings(), fixed)
		want(t, "move", s.stream.MoveStatus(), engine.MoveStatus{})
	})
}

func TestDeletedStreamLeavesNothing(t *testing.T) {
	t.Parallel()
	for _, messages := range []int{0, 20} { // the second has checkpoints
		subtest(t, fmt.Sprint(messages), func(t *testing.T) {
			s := serverWith(t, engine.Settings{}, strings.Fields(strings.Repeat("a ", messages))...)
			stored := s.consumer("stored", engine.ConsumerSettings{})
			volatile := s.consumer("volatile", engine.ConsumerSettings{Volatile: true})
			s.fetch(stored, 1)
			must(t, s.stream.Delete(t.Context()))
			s.elapse(time.Minute)
			s.wantEmpty("main")
			s.disks.edit(func() { want(t, "catalogue", len(s.disks.catalogue), 0) })
			want(t, "streams and sessions", []any{len(s.engine.Streams()), s.disks.sessions.Load()}, "[0 0]")
			for _, c := range []*engine.Consumer{stored, volatile} {
				wantError(t, c.Fetch(t.Context(), 1, new(engine.Page)), engine.ErrConsumerGone)
			}
			want(t, "events", s.happened(), "[]")
		})
	}
}

func TestRequestEndsWithItsContextWhileTheStoreIsSilent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		s.withoutCommits(func() {
			wantError(t, s.stream.Skip(ctx, 5), context.Canceled)
			wantError(t, s.stream.Delete(ctx), context.Canceled)
		})
		s.wantEmpty("main")
	})
}

func TestRequestThatTheStoreCouldNotHoldIsRefusedAndStopsNothing(t *testing.T) {
	t.Parallel()
	const tooHigh = layout.MaxSequence + 2
	long, large := strings.Repeat("x", 200), make([]byte, 2000)
	create := func(name string, first uint64, config []byte) func(*server) error {
		return func(s *server) error {
			settings := engine.Settings{Store: "main", FirstSequence: first}
			_, err := s.engine.Create(s.Context(), named(name), settings, config, s.frontend)
			return err
		}
	}
	add := func(name string, settings engine.ConsumerSettings, config []byte) func(*server) error {
		return func(s *server) error {
			_, err := s.stream.AddConsumer(s.Context(), name, settings, config)
			return err
		}
	}
	for name, request := range map[string]func(*server) error{
		"name":           create(long, 0, nil),
		"configuration":  create("T", 0, large),
		"first sequence": create("T", tooHigh, nil),
		"update":         func(s *server) error { return s.stream.Update(s.Context(), engine.Settings{}, large) },
		"skip":           func(s *server) error { return s.stream.Skip(s.Context(), tooHigh) },
		"purge": func(s *server) error {
			_, err := s.stream.Purge(s.Context(), engine.Purge{Before: tooHigh})
			return err
		},
		"sequence": func(s *server) error {
			return s.try("a", func(m *engine.Message) { m.Seq = tooHigh }).Err
		},
		"consumer name":          add(long, engine.ConsumerSettings{}, nil),
		"consumer configuration": add("d", engine.ConsumerSettings{}, large),
		"time of a pause":        add("d", engine.ConsumerSettings{Paused: time.Unix(1<<40, 0)}, nil),
		"consumer update": func(s *server) error {
			return s.stream.Consumer("c").Update(s.Context(), engine.ConsumerSettings{}, large)
		},
		"reset": func(s *server) error { return s.stream.Consumer("c").Reset(s.Context(), tooHigh) },
	} {
		subtest(t, name, func(t *testing.T) {
			s := newServer(t)
			s.disks.edit(func() { s.disks.limits = storage.Limits{Label: 100, Key: 100, Document: 2000} })
			s.create("S", engine.Settings{})
			s.consumer("c", engine.ConsumerSettings{})
			must(t, add(long+"v", engine.ConsumerSettings{Volatile: true}, large)(s))
			before := s.stream.Digest()
			want(t, "writes", s.writesDuring(func() { wantError(t, request(s), engine.ErrOutOfRange) }), "[]")
			want(t, "digest", s.stream.Digest(), before)
			s.publish("a")
		})
	}
}

func TestLimitsOfTheStoreAreInclusive(t *testing.T) {
	t.Parallel()
	sized := func(subject, header, body int) engine.Message {
		return engine.Message{
			Subject: []byte(strings.Repeat("a", subject)), Header: make([]byte, header), Body: make([]byte, body),
		}
	}
	for name, test := range map[string]struct {
		limits  storage.Limits
		message func(size int) []engine.Message
	}{
		"subject": {
			storage.Limits{Subject: 3000}, func(n int) []engine.Message { return []engine.Message{sized(n, 0, 0)} },
		},
		"header": {
			storage.Limits{Header: 3000}, func(n int) []engine.Message { return []engine.Message{sized(1, n, 0)} },
		},
		"record": {
			storage.Limits{Record: 3000}, func(n int) []engine.Message { return []engine.Message{sized(1, 1, n-2)} },
		},
		"half a batch": {storage.Limits{Batch: 6000}, func(n int) []engine.Message {
			return []engine.Message{sized(1, 1, n-2)}
		}},
		"atomic batch": {storage.Limits{Batch: 6000}, func(n int) []engine.Message {
			return []engine.Message{sized(1, 0, 999), sized(1, 0, n-1001)}
		}},
	} {
		subtest(t, name, func(t *testing.T) {
			s := newServer(t)
			s.disks.edit(func() { s.disks.limits = test.limits })
			s.create("S", engine.Settings{})
			for size, result := range map[int]error{3000: nil, 3001: storage.ErrTooLarge} {
				messages := test.message(size)
				s.appendAll(&engine.Batch{Messages: messages, Whole: len(messages) > 1})
				wantError(t, messages[len(messages)-1].Outcome.Err, result)
			}
		})
	}
}

func TestStreamEndsAtTheHighestSequence(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{FirstSequence: layout.MaxSequence})
		wantError(t, s.appendAll(whole(batchOf("a b")))[1].Outcome.Err, engine.ErrOutOfRange)
		want(t, "last sequence", s.try("a", nil).Seq, uint64(layout.MaxSequence))
		wantError(t, s.try("a", nil).Err, engine.ErrOutOfRange)
		c := s.consumer("c", engine.ConsumerSettings{Start: engine.StartAtSequence, StartSeq: 1<<64 - 1})
		s.expect(c, 1)
		must(t, c.Reset(t.Context(), layout.MaxSequence))
		s.expect(c, 1, layout.MaxSequence)
		must(t, c.Reset(t.Context(), layout.MaxSequence+1))
		s.reboot()
		s.expect(s.stream.Consumer("c"), 1)
	})
}

func TestStartThatFailsLeavesTheStreamsAsTheyWere(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		s := serverWithoutPages(t, engine.Settings{Duplicates: time.Hour})
		s.try("a", withID("a"))
		s.expect(s.consumer("c", engine.ConsumerSettings{}), 1, 1)
		digest := s.stream.Digest()
		s.stop()
		var e *engine.Engine
		err := failing(s, func() (err error) {
			e, err = engine.Open(t.Context(), s.options)
			return err
		})
		if err == nil {
			s.engine, s.running = e, true
			s.adopt(e.Recovered()...)
			s.elapse(time.Second)
		} else {
			wantError(t, err, errInjected)
			want(t, "open sessions", s.disks.sessions.Load(), 0)
			s.reboot()
		}
		want(t, "digest", s.stream.Digest(), digest)
		must(t, s.stream.Refusing())
	})
}

func TestStartNamesADocumentThatItCannotRead(t *testing.T) {
	t.Parallel()
	for name, key := range map[string]func(layout.StreamID) []byte{
		"stream":          layout.StreamID.StreamKey,
		"consumer":        func(id layout.StreamID) []byte { return id.ConsumerKey("c") },
		"key of a stream": func(layout.StreamID) []byte { return []byte(layout.StreamPrefix + "junk") },
		"key of a move":   func(layout.StreamID) []byte { return []byte(layout.MovePrefix + "junk") },
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{})
			s.stop()
			damaged := key(s.stream.ID())
			s.write("main", storeio.PutDocument(damaged, []byte("{"), 9))
			_, err := engine.Open(t.Context(), s.options)
			if err == nil || !strings.Contains(err.Error(), string(damaged)) {
				t.Errorf("the start fails with %v", err)
			}
			want(t, "open sessions", s.disks.sessions.Load(), 0)
		})
	}
}

func TestDamagedReplicaKeepsNoStreamFromStarting(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, _ := newGroup(t, engine.Settings{}, 0)
		m := g.join() // whose copy is unfinished
		m.release()
		m.create("T", engine.Settings{})
		m.write("other", storeio.PutDocument(layout.NewStreamID().ReplicaKey(), []byte("{"), 1))
		m.options.ReplicasAsStreams = true
		m.reboot()
		want(t, "streams", namesOf(m.engine.Streams()), "[T]")
		want(t, "errors", []int{m.log.count("Failed to list the replicas"), m.log.count("replica cannot be read")},
			"[1 1]")
		other, err := m.engine.OpenSession(t.Context(), "other")
		must(t, err)
		_, err = engine.Names(t.Context(), other)
		want(t, "the names can be listed", err == nil, false)
		must(t, storeio.Close(t.Context(), other))
	})
}

func TestStartRestoresTheNameInARebuiltCatalogue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{})
		must(t, s.disks.Place(layout.StreamID(s.stream.ID()).Log(layout.Messages), "main", engine.LabelHash("")))
		s.configure("main", false)
		s.reboot()
		want(t, "offline without a name", []any{s.engine.Offline(), s.engine.OfflineEncryptedStores()}, "[[] []]")
		s.configure("main", true)
		s.reboot()
		s.configure("main", false)
		s.reboot()
		want(t, "offline", s.engine.Offline(), []engine.OfflineStream{{Name: named("S"), Store: "main"}})
		want(t, "warnings", s.log.count("level=WARN"), 0)
	})
}

func TestDigestDiffersWithEveryPartOfTheStoredState(t *testing.T) {
	bubble(t, func(t *testing.T) {
		type recipe struct {
			config, consumerConfig string
			message                engine.Message
			delivered              int
			volatile               bool
		}
		s := newServer(t)
		digest := func(change func(*recipe)) string {
			r := recipe{message: engine.Message{Subject: []byte("a"), ID: []byte("1"), TTL: time.Hour}}
			change(&r)
			settings := engine.Settings{Store: "main", Duplicates: time.Hour}
			stream, err := s.engine.CreateWithID(t.Context(), [15]byte{1}, named("S"), settings, []byte(r.config),
				s.frontend)
			must(t, err)
			defer func() { must(t, stream.Delete(t.Context())) }()
			s.stream = stream
			s.appendAll(&engine.Batch{Messages: []engine.Message{r.message, {Subject: []byte("z")}}})
			c, err := stream.AddConsumer(t.Context(), "c", engine.ConsumerSettings{}, []byte(r.consumerConfig))
			must(t, err)
			s.fetch(c, r.delivered)
			if r.volatile {
				s.consumer("volatile", engine.ConsumerSettings{Volatile: true})
			}
			return stream.Digest()
		}
		plain := digest(func(*recipe) {})
		want(t, "with a volatile consumer", digest(func(r *recipe) { r.volatile = true }), plain)
		for name, change := range map[string]func(*recipe){
			"configuration":          func(r *recipe) { r.config = "other" },
			"subject":                func(r *recipe) { r.message.Subject = []byte("b") },
			"ID":                     func(r *recipe) { r.message.ID = []byte("2") },
			"TTL":                    func(r *recipe) { r.message.TTL = time.Minute },
			"consumer configuration": func(r *recipe) { r.consumerConfig = "other" },
			"delivery":               func(r *recipe) { r.delivered = 1 },
		} {
			if digest(change) == plain {
				t.Errorf("the digest ignores the %s", name)
			}
		}
	})
}

func TestHeldMessagesAreChargedUntilTheirConsumerIsGone(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*server, *engine.Consumer){
		"consumer deleted": func(s *server, c *engine.Consumer) { must(s, c.Delete(s.Context())) },
		"stream deleted":   func(s *server, _ *engine.Consumer) { must(s, s.stream.Delete(s.Context())) },
		"store unloaded":   func(s *server, _ *engine.Consumer) { must(s, s.engine.UnloadStore(s.Context(), "main")) },
		"engine closed":    func(s *server, _ *engine.Consumer) { s.stop() },
	} {
		subtest(t, name, func(t *testing.T) {
			s := newServer(t)
			s.options, s.budgets = engine.Options{}, new(budget.Table)
			s.budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Memory: 1 << 10} })
			s.reboot()
			s.create("S", engine.Settings{})
			charged := func() int64 { return s.budgets.Usage()["A"].Memory }
			c := s.keyedConsumer("c")
			s.appendAll(batchOf(strings.Repeat("a.ok ", 256)))
			s.expect(c, 999, 1)
			want(t, "held back with one message less than its guarantee", c.HeldBackByBudget(), false)
			s.publish("a.ok", "b.ok")
			s.expect(c, 999)
			want(t, "held back", []any{c.HeldBackByBudget(), c.State().Held}, "[true 256]")
			before := charged()
			want(t, "is charged", before > 0, true)
			c.SetMaxHeld(256)
			want(t, "held back at its own limit", c.HeldBackByBudget(), false)

			must(t, s.stream.Barrier(t.Context()))
			s.disks.untilFail.Store(1)
			s.try("a.ok", nil)
			s.elapse(time.Second)
			want(t, "charge after a reload", charged(), before)
			end(s, c)
			want(t, "charge", charged(), 0)
		})
	}
}

func TestConsumerNameIsTakenUntilItsDeletion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b")
		c := s.consumer("c", engine.ConsumerSettings{})
		s.expect(c, 1, 1)
		_, err := s.stream.AddConsumer(t.Context(), "c", engine.ConsumerSettings{Volatile: true}, nil)
		wantError(t, err, engine.ErrConsumerExists)
		s.reconfigure(c, engine.ConsumerSettings{Volatile: true})
		want(t, "a stored consumer has become volatile", c.Settings().Volatile, false)
		must(t, c.Delete(t.Context()))
		want(t, "ack of a deleted one is ahead", c.Acknowledge(engine.Acknowledgement{Seq: 1}, nil).Ahead, true)
		want(t, "deleted again", errors.Is(c.Delete(t.Context()), engine.ErrConsumerGone), true)

		c = s.consumer("c", engine.ConsumerSettings{Volatile: true})
		s.expect(c, 1, 1)
		s.reconfigure(c, engine.ConsumerSettings{})
		s.ack(c, engine.Ack, 1)
		s.crash()
		want(t, "ack floor of one that has become stored", s.stream.Consumer("c").State().Floor, "{1 1}")
	})
}
