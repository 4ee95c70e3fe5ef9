package broker_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	pacedMaxPending = 8 << 20
	behindBacklog   = 300 << 10
	stallingBacklog = pacedMaxPending * 25 / 32 // just above the high-water mark
	barelyStalling  = pacedMaxPending * 3 / 4   // above it only by the framing
	timePerBatch    = time.Millisecond
)

// slowNumberer is a numberer that takes timePerBatch.
type slowNumberer struct{ numberer }

func (n *slowNumberer) Transform(ctx context.Context, b *transform.Batch, a *transform.Answer) error {
	time.Sleep(timePerBatch)
	return n.numberer.Transform(ctx, b, a)
}

func (n *slowNumberer) TransformBatches(ctx context.Context, b []*transform.Batch, a []*transform.Answer) int {
	time.Sleep(time.Duration(len(b)) * timePerBatch)
	return n.numberer.TransformBatches(ctx, b, a)
}

// pacedFlood is a publisher, a transform on the subject "in" and a receiver of all messages, in virtual time.
type pacedFlood struct {
	t         *testing.T
	broker    *broker.Broker
	plugin    *slowNumberer
	receiver  *tap
	publisher *plug
	reads     int
}

// forEachReceiver runs a test with each kind of connection as the receiver.
func forEachReceiver(t *testing.T, test func(*testing.T, *pacedFlood)) {
	t.Helper()
	kinds := map[string]broker.Kind{"client": broker.KindClient, "route": broker.KindRouter, "leaf": broker.KindLeaf}
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newPacedFlood(t, kind)
				defer f.receiver.release()
				test(t, f)
			})
		})
	}
}

func newPacedFlood(t *testing.T, receiver broker.Kind) *pacedFlood {
	t.Helper()
	b, err := broker.New(broker.Options{DontListen: true, MaxPending: pacedMaxPending, WriteDeadline: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Shutdown)
	plugin := &slowNumberer{numberer{t: t, perTrip: batchesPerTrip}}
	b.SetTransforms([]passage.Stage{blocking("in", plugin)}, func() {})
	return &pacedFlood{
		t: t, broker: b, plugin: plugin, receiver: receiveAll(t, b, receiver), publisher: plugIn(t, b, 2),
	}
}

func receiveAll(t *testing.T, b *broker.Broker, kind broker.Kind) *tap {
	t.Helper()
	if kind == broker.KindClient {
		subscriber := plugIn(t, b, 1)
		subscriber.say("SUB * 1\r\n")
		subscriber.barrier(t, 1)
		return subscriber.tap
	}
	link := newTap(1)
	if err := b.SubscribeLink(kind, link, "*"); err != nil {
		t.Fatal(err)
	}
	return link
}

// plainFlood returns messages that no transform selects.
func plainFlood(bytes int) string {
	const size = 1 << 10
	return strings.Repeat(fmt.Sprintf("PUB plain %d\r\n%s\r\n", size, strings.Repeat("p", size)), bytes/size)
}

// stopReceiver is delayReceiver for so long that the receiver no longer counts as reading.
func (f *pacedFlood) stopReceiver(backlog int) {
	f.delayReceiver(backlog)
	time.Sleep(time.Second)
}

// delayReceiver leaves the receiver with a backlog from another publisher.
func (f *pacedFlood) delayReceiver(backlog int) {
	f.receiver.hold()
	other := plugIn(f.t, f.broker, 3)
	other.say("%s", plainFlood(backlog))
	other.barrier(f.t, 1)
}

// read gives the publisher's connection one read, and returns how long that took and its shared round trips.
func (f *pacedFlood) read(lines string) (took time.Duration, trips int64) {
	began, earlierTrips := time.Now(), f.plugin.trips.Load()
	f.reads++
	f.publisher.say("%sPING\r\n", lines)
	// Only whole lines count, since the random keys in INFO can contain "PONG".
	f.publisher.wait(f.t, "PONG", func(got []byte) bool { return strings.Count(string(got), "PONG\r\n") == f.reads })
	return time.Since(began), f.plugin.trips.Load() - earlierTrips
}

func TestFloodSharesRoundTripsOnlyWhileItsReceiversKeepUp(t *testing.T) {
	t.Parallel()
	forEachReceiver(t, func(t *testing.T, f *pacedFlood) {
		const batches = 2 * batchesPerTrip
		flood := floodOf(batches * fullBatch)
		f.stopReceiver(behindBacklog)
		f.read(flood)
		for range 2 {
			_, trips := f.read(flood)
			if trips != 0 {
				t.Errorf("%d shared trips while the receiver is behind", trips)
			}
		}
		f.receiver.release()
		synctest.Wait()
		f.read(flood)
		took, trips := f.read(flood)
		if trips != 2 || took != batches*timePerBatch {
			t.Errorf("%d shared trips in %v after the receiver has caught up", trips, took)
		}
	})
}

func TestCongestedReceiverGetsAsMuchTimeFromSharedRoundTripsAsFromSingleOnes(t *testing.T) {
	t.Parallel()
	forEachReceiver(t, func(t *testing.T, f *pacedFlood) {
		const (
			batches = 8 * batchesPerTrip
			want    = batches * (timePerBatch + 3*time.Millisecond)
		)
		f.stopReceiver(stallingBacklog)
		shared, trips := f.read(floodOf(batches * fullBatch))
		single, _ := f.read(floodOf(batches * fullBatch))
		if trips == 0 || shared < want || single != want {
			t.Errorf("%d shared trips took %v, and single ones %v; want %v", trips, shared, single, want)
		}
	})
}

func TestLargeReadAfterALookaheadIsStalledForEachWrite(t *testing.T) {
	t.Parallel()
	forEachReceiver(t, func(t *testing.T, f *pacedFlood) {
		f.read(floodOf(batchesPerTrip * fullBatch))
		f.stopReceiver(stallingBacklog)
		const writes = 16 // of 64 KiB
		took, _ := f.read(plainFlood(1 << 20))
		if took < writes*2*time.Millisecond {
			t.Errorf("%d writes were stalled for %v", writes, took)
		}
		took, _ = f.read(plainFlood(512 << 10))
		if took != (writes/2+1)*2*time.Millisecond {
			t.Errorf("the next read was stalled for %v", took)
		}
	})
}

func TestStallOfAFloodDependsOnItsBytesAndNotOnItsReads(t *testing.T) {
	t.Parallel()
	const (
		total = 512 << 10
		want  = total / (64 << 10) * 10 * time.Millisecond
	)
	for _, size := range []int{16 << 10, 128 << 10, total} {
		t.Run(fmt.Sprint("reads of ", size), func(t *testing.T) {
			t.Parallel()
			forEachReceiver(t, func(t *testing.T, f *pacedFlood) {
				f.delayReceiver(barelyStalling)
				began := time.Now()
				for range total / size {
					f.read(plainFlood(size))
				}
				took := time.Since(began)
				if took < want || took > want+want/50 { // the framing counts too
					t.Errorf("stalled for %v, want %v", took, want)
				}
			})
		})
	}
}

func TestFewSmallMessagesOrALargeOneAreStalledOnce(t *testing.T) {
	t.Parallel()
	const size = 512 << 10
	large := fmt.Sprintf("PUB plain %d\r\n%s\r\n", size, strings.Repeat("p", size))
	forEachReceiver(t, func(t *testing.T, f *pacedFlood) {
		f.delayReceiver(barelyStalling)
		for _, lines := range []string{plainFlood(8 << 10), large} {
			took, _ := f.read(lines)
			if took != 2*time.Millisecond {
				t.Errorf("%d bytes were stalled for %v", len(lines), took)
			}
		}
	})
}
