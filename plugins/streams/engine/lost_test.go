package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// readFault is the way in which a faultyStore fails at a message.
type readFault int32

const (
	corrupt readFault = iota
	missing           // its object is absent
	omitted           // pages leave it out
	outage            // pages that have it fail as a whole
)

var unavailableFaults = map[string]readFault{"missing": missing, "omitted": omitted, "outage": outage}

// lossFixture is a fixture on virtual time. It has no checkpoints, and its faults outlast a restart.
type lossFixture struct{ *fixture }

func withLossFixture(t *testing.T, name string, settings engine.Settings, test func(lossFixture)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			stores := storeSet{"main": openStore(t, "memory", ""), "other": openStore(t, "memory", "")}
			h := lossFixture{&fixture{TB: t, faults: &faultyStores{storeSet: stores}, frontend: newEventFrontend()}}
			defer stores.Close()
			h.open()
			defer func() { h.check(h.engine.Close(context.Background())) }()
			settings.Store = "main"
			var err error
			h.stream, err = h.engine.Create(t.Context(), engine.Name{Stream: "S"}, settings, nil, h.frontend)
			h.check(err)
			test(h)
		})
	})
}

func (h lossFixture) check(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h lossFixture) open() {
	var err error
	h.engine, err = engine.Open(h.Context(), engine.Options{Stores: h.faults})
	h.check(err)
}

// restart returns the consumer "c".
func (h lossFixture) restart() *engine.Consumer {
	h.check(h.engine.Close(h.Context()))
	h.open()
	h.stream = h.engine.Recovered()[0]
	h.stream.Adopt(h.frontend)
	return h.stream.Consumer("c")
}

func (h lossFixture) spoil(seq uint64, fault readFault) {
	h.faults.fault.Store(int32(fault))
	h.faults.damaged.Store(seq)
}

func (h lossFixture) heal() {
	h.Helper()
	h.faults.damaged.Store(0)
	time.Sleep(time.Minute)
	if warnings := h.stream.Warnings(); len(warnings) > 0 {
		h.Errorf("the healed stream warns: %q", warnings)
	}
}

func (h lossFixture) expectMessages(n uint64) {
	h.Helper()
	h.check(h.stream.Barrier(h.Context()))
	if got := h.stream.State().Messages; got != n {
		h.Errorf("the stream has %d messages, want %d", got, n)
	}
}

func (h lossFixture) expectGet(seq uint64, want error) {
	h.Helper()
	if _, err := h.stream.Get(h.Context(), &engine.Lookup{Seq: seq}, new(storage.Frame)); !errors.Is(err, want) {
		h.Errorf("getting message %d: %v, want %v", seq, err, want)
	}
}

// ownKeys is a selector that gives each message a key of its own.
type ownKeys struct{}

func (ownKeys) Keyed() bool { return true }

func (k ownKeys) Select(ctx context.Context, records []storage.Record, verdicts []engine.Verdict) (int, error) {
	return len(records), k.SetKeys(ctx, records, verdicts)
}

func (ownKeys) SetKeys(_ context.Context, records []storage.Record, verdicts []engine.Verdict) error {
	for i := range records {
		verdicts[i].Key = records[i].Seq
	}
	return nil
}

var consumerKinds = map[string]engine.ConsumerSettings{
	"explicit": {MaxPending: 3}, "all": {Ack: engine.AckAllBelow}, "none": {Ack: engine.AckNone},
	"filtered": {Filters: []string{"a"}}, "keyed": {Selective: true},
}

// drain expects that a consumer delivers exactly seqs, and acknowledges them.
func (h lossFixture) drain(c *engine.Consumer, seqs ...uint64) {
	h.Helper()
	if c.Settings().Selective {
		c.SetSelector(ownKeys{})
	}
	h.expect(c, 10, seqs...)
	h.ack(c, engine.Ack, seqs...)
}

var interestStream = engine.Settings{Retention: engine.Interest}

func TestConsumerWaitsForAnUnavailableMessage(t *testing.T) {
	t.Parallel()
	for name, fault := range unavailableFaults {
		for kind, settings := range consumerKinds {
			withLossFixture(t, name+" "+kind, interestStream, func(h lossFixture) {
				c := h.consumer("c", settings)
				if settings.Selective {
					c.SetSelector(ownKeys{})
				}
				h.publish("a", "a", "a")
				h.spoil(2, fault)
				h.expect(c, 1, 1)
				h.ack(c, engine.Ack, 1)
				if err := c.Fetch(h.Context(), 10, new(engine.Page)); !errors.Is(err, engine.ErrUnavailable) {
					h.Fatalf("fetching: %v", err)
				}
				h.expectGet(2, engine.ErrUnavailable)
				time.Sleep(time.Minute)
				warnings := fmt.Sprint(h.stream.Warnings())
				advice := "reachable again"
				if _, namesMessages := storeio.UnreadableRange(c.Unavailable()); namesMessages {
					advice = "trellis doctor --accept-loss"
				}
				if c.Unavailable() == nil || !strings.Contains(warnings, advice) || len(h.frontend.ready) == 0 {
					h.Errorf("the consumer says %v, the stream %s", c.Unavailable(), warnings)
				}
				c = h.restart()
				if err := h.stream.Refusing(); !errors.Is(err, engine.ErrUnavailable) {
					h.Errorf("a stream with a partial index refuses with %v", err)
				}
				h.heal()
				h.drain(c, 2, 3)
				h.expectMessages(0)
			})
		}
	}
}

func TestUnavailableRedeliveryDoesNotWakeItsConsumerInALoop(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"explicit", "keyed"} {
		withLossFixture(t, kind, interestStream, func(h lossFixture) {
			c := h.consumer("c", consumerKinds[kind])
			if c.Settings().Selective {
				c.SetSelector(ownKeys{})
			}
			h.publish("a")
			h.expect(c, 1, 1)
			h.ack(c, engine.Nak, 1)
			h.spoil(1, outage)
			before := len(h.frontend.ready)
			for range 3 {
				if err := c.Fetch(h.Context(), 10, new(engine.Page)); !errors.Is(err, engine.ErrUnavailable) {
					h.Fatalf("fetching: %v", err)
				}
			}
			if woken := len(h.frontend.ready) - before; woken > 0 {
				h.Errorf("the failed fetches asked for %d more", woken)
			}
			h.heal()
			if len(h.frontend.ready) == before {
				h.Error("the consumer was not woken when its message came back")
			}
			h.drain(c, 1)
		})
	}
}

func TestLostMessageIsKeptAndDeliveredAfterItsRepair(t *testing.T) {
	t.Parallel()
	for kind, settings := range consumerKinds {
		for lost, others := range map[uint64][]uint64{1: {2, 3}, 2: {1, 3}, 3: {1, 2}} {
			for restarts := range 8 { // each bit is a restart
				withLossFixture(t, fmt.Sprint(kind, lost, restarts), interestStream, func(h lossFixture) {
					c := h.consumer("c", settings)
					restartIf := func(bit int) {
						if restarts&bit != 0 {
							c = h.restart()
						}
					}
					h.publish("a", "a", "a")
					h.spoil(lost, corrupt)
					restartIf(1)
					h.drain(c, others...)
					restartIf(2)
					h.drain(c)
					h.expectGet(lost, engine.ErrLost)
					if floor := c.State().Floor.Stream; floor != lost-1 {
						h.Errorf("the ack floor is %d", floor)
					}
					h.faults.damaged.Store(0)
					restartIf(4)
					h.heal()
					h.drain(c, lost)
					h.drain(h.restart())
					h.expectMessages(0)
				})
			}
		}
	}
}

func TestPendingMessageThatIsLostSurvivesACumulativeAck(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		withLossFixture(t, fmt.Sprint("restart ", restart), interestStream, func(h lossFixture) {
			c := h.consumer("c", consumerKinds["all"])
			h.publish("a", "a")
			h.expect(c, 2, 1, 2)
			h.ack(c, engine.Nak, 1, 2)
			h.spoil(1, corrupt)
			if restart {
				c = h.restart()
			}
			h.drain(c, 2)
			h.heal()
			h.drain(c, 1)
			h.expectMessages(0)
		})
	}
}

func TestDeclaredMessageIsPassedOverUntilItReturns(t *testing.T) {
	t.Parallel()
	for name, fault := range unavailableFaults {
		for _, stopped := range []bool{false, true} {
			withLossFixture(t, fmt.Sprint(name, " stopped ", stopped), interestStream, func(h lossFixture) {
				c := h.consumer("c", engine.ConsumerSettings{})
				h.publish("a", "a", "a", "a")
				h.spoil(2, fault)
				if stopped {
					c = h.restart()
				}
				_, err := h.stream.DeclareLost(h.Context(), engine.Declaration{})
				if errors.Is(err, engine.ErrUndeclarable) != (fault == outage) {
					h.Errorf("a dry run without a range: %v", err)
				}
				h.expectGet(2, engine.ErrUnavailable)
				_, err = h.stream.DeclareLost(h.Context(), engine.Declaration{Last: 3, Apply: true})
				h.check(err)
				time.Sleep(time.Minute)
				h.drain(c, 1, 3, 4)
				c = h.restart()
				time.Sleep(time.Minute)
				if got := fmt.Sprint(h.stream.Warnings()); got != "[messages 2 to 2 were declared lost]" {
					h.Errorf("the stream warns: %s", got)
				}
				h.heal()
				h.expect(c, 10, 2)
				h.spoil(2, fault)
				h.restart()
				h.expectGet(2, engine.ErrUnavailable)
			})
		}
	}
}

func TestMoveLeavesOutALostMessageAndWaitsForAnUnavailableOne(t *testing.T) {
	t.Parallel()
	for fault := range outage + 1 {
		withLossFixture(t, fmt.Sprint(fault), engine.Settings{}, func(h lossFixture) {
			h.publish("a", "a", "a")
			h.spoil(2, fault)
			h.check(h.stream.Update(h.Context(), engine.Settings{Store: "other"}, nil))
			time.Sleep(10 * time.Second)
			if moved := h.stream.Settings().Store == "other"; moved != (fault == corrupt) {
				h.Errorf("moved: %v", moved)
			}
			h.heal()
			h.restart()
			want := "other 3 []"
			if fault == corrupt {
				want = "other 2 [{2 2}]"
			}
			s := h.stream
			if got := fmt.Sprint(s.Settings().Store, " ", s.State().Messages, s.Lost().Ranges); got != want {
				h.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

func TestWarningAboutALostMessageEndsWhenAMoveLeavesItOut(t *testing.T) {
	t.Parallel()
	withLossFixture(t, "damaged", engine.Settings{}, func(h lossFixture) {
		h.publish("a", "a", "a")
		h.spoil(2, corrupt)
		h.expectGet(2, engine.ErrLost)
		if len(h.stream.Warnings()) == 0 {
			h.Error("the stream does not warn of its damaged message")
		}
		h.check(h.stream.Update(h.Context(), engine.Settings{Store: "other"}, nil))
		synctest.Wait()
		h.expectMessages(2)
		if warnings := h.stream.Warnings(); len(warnings) > 0 {
			h.Errorf("the stream warns of a message that it no longer holds: %q", warnings)
		}
		if reason := h.stream.Lost().Reason; !strings.Contains(reason, "no longer in the store") {
			h.Errorf("the loss is reported as %q", reason)
		}
	})
}

func TestExpiryPassesALostOrMissingMessageAndResumesAfterAnOutage(t *testing.T) {
	t.Parallel()
	for fault := range outage + 1 {
		settings := engine.Settings{MaxAge: time.Second, Marker: time.Second, Expiring: true}
		withLossFixture(t, fmt.Sprint(fault), settings, func(h lossFixture) {
			h.publish("a", "b", "c")
			h.spoil(2, fault)
			time.Sleep(5 * time.Second)
			if fault == outage {
				h.expectGet(2, engine.ErrUnavailable)
				h.heal()
			}
			if first := h.stream.State().First; first <= 3 {
				h.Errorf("message %d has not expired", first)
			}
		})
	}
}

func TestLimitsAndDeletesRemoveALostMessageThatTheIndexLacks(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(lossFixture){
		"limit":  func(h lossFixture) { h.publish("a", "a") },
		"delete": func(h lossFixture) { h.check(h.stream.Remove(h.Context(), 1, false)) },
		"purge": func(h lossFixture) {
			_, err := h.stream.Purge(h.Context(), engine.Purge{Before: 2})
			h.check(err)
		},
	} {
		withLossFixture(t, name, engine.Settings{MaxMessages: 3}, func(h lossFixture) {
			h.publish("a", "a", "a")
			h.spoil(1, corrupt)
			h.restart()
			remove(h)
			h.heal()
			h.restart()
			h.expectGet(1, engine.ErrNotFound)
		})
	}
}

func (h lossFixture) append(m engine.Message) error {
	b := engine.Batch{Messages: []engine.Message{m}}
	h.stream.Append(&b)
	<-h.frontend.settled
	return b.Messages[0].Outcome.Err
}

// unchanged is a Deriver that leaves its message as it is.
type unchanged struct{}

func (unchanged) Derive(*engine.Message, uint64, uint64) error { return nil }
func (unchanged) Forget([]byte)                                {}

func TestSubjectDoesNotGoBackInTimeUnlessTheLossIsDeclared(t *testing.T) {
	t.Parallel()
	get := func(h lossFixture, selection engine.Selection, subject string) error {
		q := engine.Lookup{Select: selection, Filters: []string{subject}}
		_, err := h.stream.Get(h.Context(), &q, new(storage.Frame))
		return err
	}
	for name, request := range map[string]func(lossFixture) error{
		"get":       func(h lossFixture) error { return get(h, engine.Latest, "a") },
		"multi get": func(h lossFixture) error { return get(h, engine.LatestOfEach, "*") },
		"increment": func(h lossFixture) error {
			return h.append(engine.Message{Subject: []byte("a"), Deriver: unchanged{}})
		},
		"compare and set": func(h lossFixture) error {
			m := engine.Message{Subject: []byte("a")}
			m.Expect.Which, m.Expect.LastOfSubject = engine.ExpectLastOfSubject, 1
			return h.append(m)
		},
		"deliver last": func(h lossFixture) error {
			settings := engine.ConsumerSettings{Start: engine.StartWithLast, Filters: []string{"a"}}
			_, err := h.stream.AddConsumer(h.Context(), "c", settings, nil)
			return err
		},
		"watch": func(h lossFixture) error {
			settings := engine.ConsumerSettings{Start: engine.StartWithLastPerSubject}
			_, err := h.stream.AddConsumer(h.Context(), "c", settings, nil)
			return err
		},
	} {
		withLossFixture(t, name, engine.Settings{}, func(h lossFixture) {
			h.publish("a", "a", "b")
			h.spoil(2, corrupt)
			h.restart()
			h.check(get(h, engine.Latest, "b"))
			if err := request(h); !errors.Is(err, engine.ErrUnknownSubject) {
				h.Errorf("before the declaration: %v", err)
			}
			_, err := h.stream.DeclareLost(h.Context(), engine.Declaration{Apply: true})
			h.check(err)
			h.restart()
			time.Sleep(time.Minute)
			h.check(request(h))
		})
	}
}

func TestPurgeBySubjectAppliesToALostMessageWhenItReturns(t *testing.T) {
	t.Parallel()
	for subject, want := range map[string]error{"a": engine.ErrNotFound, "b": nil} {
		for _, how := range []string{"purge", "rollup"} {
			withLossFixture(t, how+" "+subject, engine.Settings{}, func(h lossFixture) {
				h.publish("a", "b", "c")
				h.spoil(1, corrupt)
				h.restart()
				if how == "purge" {
					_, err := h.stream.Purge(h.Context(), engine.Purge{Filter: subject})
					h.check(err)
					h.publish(subject)
				} else {
					h.check(h.append(engine.Message{Subject: []byte(subject), Rollup: engine.RollupOfSubject}))
				}
				h.restart()
				h.heal()
				for range 2 {
					h.expectGet(1, want)
					h.expectGet(4, nil)
					h.restart()
				}
			})
		}
	}
}

func TestStreamKeepsWhatTheConsumerOfAMirrorHasMissed(t *testing.T) {
	t.Parallel()
	withLossFixture(t, "interest", interestStream, func(h lossFixture) {
		c := h.consumer("c", consumerKinds["all"])
		c.DeliverInOrder()
		h.publish("a", "a", "a")
		h.spoil(2, corrupt)
		h.drain(c, 1, 3)
		h.heal()
		h.drain(c)
		h.check(c.Reset(h.Context(), 0))
		h.drain(c)
		h.check(c.Reset(h.Context(), 1))
		h.drain(c, 2) // a mirror discards it
		h.restart()
		h.expectGet(2, nil)
	})
}

func TestMoveDoesNotTurnASubjectBackUntilTheLossIsDeclared(t *testing.T) {
	t.Parallel()
	for _, indexed := range []bool{false, true} {
		withLossFixture(t, fmt.Sprint("indexed ", indexed), engine.Settings{}, func(h lossFixture) {
			h.publish("a", "a", "b")
			h.spoil(2, corrupt)
			if !indexed {
				h.restart()
			}
			h.check(h.stream.Update(h.Context(), engine.Settings{Store: "other"}, nil))
			time.Sleep(time.Minute)
			for _, want := range []error{engine.ErrUnknownSubject, nil} {
				h.restart()
				h.expectGet(2, engine.ErrNotFound)
				q := engine.Lookup{Select: engine.Latest, Filters: []string{"a"}}
				if _, err := h.stream.Get(h.Context(), &q, new(storage.Frame)); !errors.Is(err, want) {
					h.Errorf("getting the last message: %v, want %v", err, want)
				}
				_, err := h.stream.DeclareLost(h.Context(), engine.Declaration{Apply: true})
				h.check(err)
			}
		})
	}
}

type serverState struct{}

func (serverState) StaysLocal(engine.Name) bool { return true }

func TestLostRecordOfTheServersOwnStateLocksOutNoOtherSubject(t *testing.T) {
	t.Parallel()
	withLossFixture(t, "sessions", engine.Settings{MaxPerSubject: 1}, func(h lossFixture) {
		h.publish("a", "b")
		h.spoil(1, corrupt)
		h.check(h.engine.Close(h.Context()))
		var err error
		h.engine, err = engine.Open(h.Context(), engine.Options{Stores: h.faults, Tiering: serverState{}})
		h.check(err)
		h.stream = h.engine.Recovered()[0]
		h.stream.Adopt(h.frontend)
		m := engine.Message{Subject: []byte("new")}
		m.Expect.Which = engine.ExpectLastOfSubject
		h.check(h.append(m))
	})
}
