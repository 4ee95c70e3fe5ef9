package engine_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// A consumer goes on elsewhere as it would have here.
func TestConsumerBackup(t *testing.T) {
	t.Parallel()
	from, to := newFixture(t, "memory", engine.Settings{}), newFixture(t, "memory", engine.Settings{})
	to.clock.Advance(time.Hour)
	settings := engine.ConsumerSettings{AckWait: 2 * time.Hour, MaxDeliver: 2}
	for _, h := range []*fixture{from, to} {
		h.publish("a", "a", "a", "a", "a", "a")
	}
	c := from.consumer("c", settings)
	from.expect(c, 5, 1, 2, 3, 4, 5)
	from.ack(c, engine.Nak, 2, 4)
	from.expect(c, 2, 2, 4)
	from.ack(c, engine.Nak, 4)
	from.ack(c, engine.Ack, 1)
	backup := c.Backup(4)
	if want := (engine.ConsumerBackup{
		Delivered: engine.Position{Consumer: 7, Stream: 4}, Floor: engine.Position{Consumer: 1, Stream: 1},
		Unsettled: []engine.UnackedMessage{
			{Seq: 2, Position: 2, Given: from.clock.Now(), Attempts: 2},
			{Seq: 3, Position: 3, Given: from.clock.Now(), Attempts: 1},
			{Seq: 4, Position: 4, Given: from.clock.Now(), Attempts: 2, GivenUp: true},
		},
		Passed: 4,
	}); fmt.Sprint(backup) != fmt.Sprint(want) {
		t.Fatalf("%+v, want %+v", backup, want)
	}
	backup.Unsettled = append(backup.Unsettled, engine.UnackedMessage{Seq: 9, Position: 1, Attempts: 1}, engine.UnackedMessage{Seq: 3, Position: 4, Attempts: 7}, engine.UnackedMessage{})
	d, err := to.stream.RestoreConsumer(context.Background(), "d", settings, nil, backup)
	if err != nil {
		t.Fatal(err)
	}
	state := d.State()
	if state.Pending != 2 || state.Repeated != 2 || state.Floor != backup.Floor || state.Delivered != backup.Delivered || state.Remaining != 2 {
		t.Errorf("%+v", state)
	}
	to.expect(d, 5, 5, 6)
	to.pass(time.Hour, d)
	to.expect(d, 5, 3)
	to.event(engine.Exhausted, d, 2)
}

// A consumer goes on when its store does, with what the store knows of it.
func TestConsumerResumesAfterStoreFailure(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := newFixture(t, driver, engine.Settings{Retention: engine.WorkQueue})
		h.publish("a", "a", "a", "a")
		c := h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour})
		volatile := h.consumer("v", engine.ConsumerSettings{Ack: engine.AckNone, Volatile: true, Filters: []string{"b"}})
		h.expect(volatile, 1)
		h.expect(c, 3, 1, 2, 3)
		h.ack(c, engine.Ack, 1)
		h.faults.full.Store(true)
		durable := make(chan error, 1)
		c.Acknowledge(engine.Acknowledgement{Seq: 2}, func(err error) { durable <- err })
		if err := <-durable; !errors.Is(err, engine.ErrStopped) {
			t.Errorf("confirmed with %v", err)
		}
		if e := <-h.frontend.events; e.Kind != engine.Stopped {
			t.Errorf("%+v", e)
		}
		if err := c.Fetch(context.Background(), 1, new(engine.Page)); !errors.Is(err, engine.ErrStopped) {
			t.Errorf("took from a stream that has stopped: %v", err)
		}
		h.faults.full.Store(false)
		for len(h.frontend.events) == 0 {
			h.clock.Advance(100 * time.Millisecond)
			time.Sleep(time.Millisecond) // time for others; the loop ends by what they do
		}
		if e := <-h.frontend.events; e.Kind != engine.Resumed {
			t.Errorf("%+v", e)
		}
		h.clock.Advance(2 * time.Hour)
		h.expect(c, 5, 2, 3, 4)
		h.ack(c, engine.Ack, 2, 3, 4)
		if state := h.stream.State(); state.Messages != 0 {
			t.Errorf("%+v", state)
		}
		h.publish("b")
		for got := (*engine.Consumer)(nil); got != volatile; got = <-h.frontend.ready {
			continue
		}
		h.expect(volatile, 1, 5)
	})
}

// A message that cannot be read holds up nobody.
func TestConsumerPassesDamage(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{Retention: engine.WorkQueue})
	h.publish("a", "a", "a", "a")
	c := h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour})
	h.faults.damaged.Store(2)
	h.expect(c, 5, 1, 3, 4)
	h.faults.damaged.Store(3)
	h.ack(c, engine.Nak, 3, 4)
	h.expect(c, 5, 4)
	h.ack(c, engine.Ack, 1, 4)
	if state := h.stream.State(); state.Messages != 2 || c.State().Pending != 0 {
		t.Errorf("%+v, %+v", state, c.State())
	}
}

// The record with a consumer's newest snapshot may begin with changes that build on truncated records.
func TestConsumerLoadsFromTruncatedLog(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	h.publish("a", "a")
	c := h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour})
	h.expect(c, 2, 1, 2)
	h.publish("a")      // takes the deliveries to the log
	for range 150_000 { // more than the log holds before it is truncated
		c.Acknowledge(engine.Acknowledgement{Kind: engine.Progress, Seq: 1}, nil)
	}
	h.ack(c, engine.Ack, 2)
	h.restart()
	if state := h.stream.Consumer("c").State(); state.Pending != 1 || state.Delivered.Stream != 2 {
		t.Errorf("after a restart the consumer has the state %+v", state)
	}
}
