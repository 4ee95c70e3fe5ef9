package broker_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/poll"
)

const (
	fullBatch      = passage.MostShown
	batchesPerTrip = 3
)

// numberer is a stateful transformer that replaces each payload by its count of messages. It can share round trips.
type numberer struct {
	t       *testing.T
	perTrip int
	// onTrip, if set, runs before each round trip, which are numbered from 1.
	onTrip func(trip int64)

	trips, count atomic.Int64
	calling      atomic.Bool
}

func (n *numberer) BatchesPerTrip() int       { return n.perTrip }
func (*numberer) Close(context.Context) error { return nil }

func (n *numberer) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	overlaps := n.calling.Swap(true)
	defer n.calling.Store(false)
	if overlaps || len(b.Messages) > fullBatch {
		n.t.Errorf("a call with %d messages; overlaps another: %v", len(b.Messages), overlaps)
	}
	for _, m := range b.Messages {
		if a.Yield() {
			break
		}
		numbered := withPayload(fmt.Sprintf("%s#%d", m.Payload, n.count.Add(1)))
		switch string(m.Payload) {
		case "drop":
			a.Drop()
		case "reject":
			a.Reject("on purpose")
		case "fail":
			a.Skip()
		case "split":
			a.Replace(numbered, numbered)
		case "yield":
			a.Replace(numbered)
			a.SetLimit(1, time.Time{})
		default:
			a.Replace(numbered)
		}
	}
	return nil
}

func (n *numberer) TransformBatches(ctx context.Context, batches []*transform.Batch, answers []*transform.Answer) int {
	trip := n.trips.Add(1)
	if n.onTrip != nil {
		n.onTrip(trip)
	}
	fails := func(m transform.Message) bool { return string(m.Payload) == "fail" }
	for i, b := range batches {
		if ctx.Err() != nil { // it has been abandoned
			return i + 1
		}
		_ = n.Transform(ctx, b, answers[i])
		if answers[i].Yielded() || slices.ContainsFunc(b.Messages, fails) {
			return i + 1
		}
	}
	return len(batches)
}

func blocking(prefix string, t transform.Transformer) passage.Stage {
	s := stage(prefix, t)
	s.Timeout = time.Hour
	return s
}

// brokerOn returns a broker that sends no PING of its own into a transcript while its clock stands still.
func brokerOn(t *testing.T, manual *clocktest.Manual) *broker.Broker {
	t.Helper()
	b, err := broker.New(broker.Options{DontListen: true, Clock: manual, PingInterval: 24 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Shutdown)
	return b
}

func memoryOf(b *broker.Broker) *budget.Server { return b.Sessions().Dispatcher().Budgets().Server() }

func awaitNoLookahead(t *testing.T, b *broker.Broker) {
	t.Helper()
	poll.Until(t, func() error {
		if held := memoryOf(b).Lookahead(); held != 0 {
			return fmt.Errorf("%d bytes are still charged", held)
		}
		return nil
	})
}

func floodOf(n int) string { return strings.Repeat("PUB in 1\r\nx\r\n", n) }

// numbered returns the deliveries of a flood that a numberer has seen from its start.
func numbered(n int) string {
	var all strings.Builder
	for i := range n {
		payload := "x#" + strconv.Itoa(i+1)
		fmt.Fprintf(&all, "MSG in 1 %d\r\n%s\r\n", len(payload), payload)
	}
	return all.String()
}

// transcript returns all that a client receives after INFO, until the server closes the connection.
func transcript(t *testing.T, p *plug) string {
	t.Helper()
	<-p.over
	_, after, _ := strings.Cut(string(p.wait(t, "", func([]byte) bool { return true })), "\r\n")
	return after
}

// mixedTraffic returns floods with every verdict, between other operations. It ends with a protocol error.
func mixedTraffic(seed uint64) string {
	random := rand.New(rand.NewPCG(seed, 0))
	others := []string{
		"PING\r\n", "SUB in 2\r\n", "UNSUB 2\r\n", "PUB plain 1\r\np\r\n", "PUB in.late 1\r\nl\r\n",
		"PUB $SYS.> $JS.ACK.x 0\r\n\r\n",
	}
	var lines strings.Builder
	lines.WriteString("CONNECT {\"verbose\":true}\r\nSUB > 1\r\n")
	for _, other := range others {
		lines.WriteString(other)
		for range fullBatch + random.IntN(3*batchesPerTrip*fullBatch) {
			payload := "x"
			if random.IntN(300) == 0 {
				payload = []string{"drop", "reject", "fail", "split", "yield"}[random.IntN(5)]
			}
			fmt.Fprintf(&lines, "PUB in %d\r\n%s\r\n", len(payload), payload)
		}
	}
	return lines.String() + "NONSENSE\r\n"
}

func TestSharedRoundTripsChangeNothingThatAClientOrAStatefulTransformSees(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		run := func(perTrip int) (string, int64) {
			b := brokerOn(t, clocktest.New())
			first := &numberer{t: t, perTrip: perTrip}
			stages := []passage.Stage{blocking("in", first)}
			if seed%2 == 1 {
				stages = append(stages, blocking("in", &transformer{answer: moving}))
			}
			b.SetTransforms(stages, func() {})
			p := plugIn(t, b, seed)
			p.say("%s", mixedTraffic(seed))
			got := transcript(t, p)
			awaitNoLookahead(t, b)
			return got, first.trips.Load()
		}
		want, _ := run(1)
		got, trips := run(batchesPerTrip)
		if trips == 0 || !strings.HasSuffix(got, "-ERR 'Unknown Protocol Operation'\r\n") {
			t.Errorf("seed %d: %d trips, and the end is %q", seed, trips, tail([]byte(got), 100))
		}
		if got != want {
			t.Errorf("seed %d: the client gets %d bytes that differ from the %d of single batches", seed, len(got), len(want))
		}
	}
}

func TestProtocolErrorFollowsTheMessagesThatWaitForATransform(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 5*fullBatch + 1} {
		b := brokerOn(t, clocktest.New())
		b.SetTransforms([]passage.Stage{blocking("in", &numberer{t: t, perTrip: batchesPerTrip})}, func() {})
		p := plugIn(t, b, 1)
		p.say("SUB in 1\r\n%sNONSENSE\r\n", floodOf(n))
		if got := transcript(t, p); got != numbered(n)+"-ERR 'Unknown Protocol Operation'\r\n" {
			t.Errorf("%d of %d messages, then %q", strings.Count(got, "MSG"), n, tail([]byte(got), 60))
		}
	}
}

func TestFloodGoesInSingleBatchesWithoutMemoryForALookahead(t *testing.T) {
	t.Parallel()
	b := brokerOn(t, clocktest.New())
	for memoryOf(b).ReserveLookahead(64 << 10) {
	}
	n := &numberer{t: t, perTrip: batchesPerTrip}
	b.SetTransforms([]passage.Stage{blocking("in", n)}, func() {})
	got := hear(t, b, "SUB in 1\r\n"+floodOf(4*fullBatch))
	if got != numbered(4*fullBatch) || n.trips.Load() != 0 {
		t.Errorf("%d messages in %d trips", strings.Count(got, "MSG"), n.trips.Load())
	}
}

// heldInSecondTrip returns a numberer whose second trip sends on begun, and then waits for the gate to be closed.
func heldInSecondTrip(t *testing.T) (n *numberer, begun, gate chan struct{}) {
	begun, gate = make(chan struct{}), make(chan struct{})
	return &numberer{t: t, perTrip: batchesPerTrip, onTrip: func(trip int64) {
		if trip == 2 {
			close(begun)
			<-gate
		}
	}}, begun, gate
}

func TestResultsAreDeliveredDuringTheNextTripAndAReloadWaitsForTheFlood(t *testing.T) {
	t.Parallel()
	const total = 4*batchesPerTrip*fullBatch + 7
	b := brokerOn(t, clocktest.New())
	old, begun, gate := heldInSecondTrip(t)
	released := make(chan int64, 1)
	b.SetTransforms([]passage.Stage{blocking("in", old)}, func() { released <- old.count.Load() })
	p := plugIn(t, b, 1)
	p.say("SUB in 1\r\n%sPING\r\n", floodOf(total))
	<-begun
	firstTrip := []byte(numbered(batchesPerTrip * fullBatch))
	p.wait(t, "the first trip", func(got []byte) bool { return bytes.HasSuffix(got, firstTrip) })
	if memoryOf(b).Lookahead() == 0 {
		t.Error("the lookahead is not charged")
	}
	b.SetTransforms([]passage.Stage{blocking("in", &numberer{t: t})}, func() {})
	close(gate)
	if seen := <-released; seen != total {
		t.Errorf("the old transform was released after %d of %d messages", seen, total)
	}
	p.say("%s", floodOf(1))
	want := []byte(numbered(total) + "PONG\r\n" + numbered(1))
	p.wait(t, "all messages", func(got []byte) bool { return bytes.HasSuffix(got, want) })
	awaitNoLookahead(t, b)
}

func TestConnectionThatClosesDuringATripGivesBackItsLookahead(t *testing.T) {
	t.Parallel()
	b := brokerOn(t, clocktest.New())
	n, begun, gate := heldInSecondTrip(t)
	defer close(gate)
	b.SetTransforms([]passage.Stage{blocking("in", n)}, func() {})
	p := plugIn(t, b, 1)
	p.say("%s", floodOf(4*batchesPerTrip*fullBatch))
	<-begun
	b.Shutdown()
	<-p.over
	if held := memoryOf(b).Lookahead(); held != 0 || n.trips.Load() != 2 {
		t.Errorf("%d bytes are charged after %d trips", held, n.trips.Load())
	}
}

func TestTripThatDoesNotReturnFailsOnlyItsFirstBatch(t *testing.T) {
	t.Parallel()
	const total = 2 * batchesPerTrip * fullBatch
	manual := clocktest.New()
	b := brokerOn(t, manual)
	n, begun, gate := heldInSecondTrip(t)
	defer close(gate)
	s := blocking("in", n)
	s.Timeout = 10 * time.Minute
	b.SetTransforms([]passage.Stage{s}, func() {})
	p := plugIn(t, b, 1)
	p.say("SUB in 1\r\n%sPING\r\n", floodOf(total))
	<-begun
	firstTrip := []byte(numbered(batchesPerTrip * fullBatch))
	p.wait(t, "the first trip", func(got []byte) bool { return bytes.HasSuffix(got, firstTrip) })
	manual.Advance(s.Timeout + time.Second)
	got := string(p.wait(t, "PONG", func(got []byte) bool { return bytes.Contains(got, []byte("PONG\r\n")) }))
	delivered, timedOut := strings.Count(got, "MSG in"), strings.Count(got, "rejected by test: timeout")
	if delivered != total-fullBatch || timedOut != fullBatch {
		t.Errorf("%d messages are delivered, and %d have timed out", delivered, timedOut)
	}
	awaitNoLookahead(t, b)
}

func TestCongestedSubscriberStallsAFloodOnceForEachBatch(t *testing.T) {
	t.Parallel()
	const (
		batches    = 5 * batchesPerTrip
		maxPending = 1 << 20
		congesting = maxPending * 13 / 16 // above the high-water mark, with room for the flood
	)
	b, err := broker.New(broker.Options{DontListen: true, MaxPending: maxPending, WriteDeadline: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Shutdown)
	n := &numberer{t: t, perTrip: batchesPerTrip}
	b.SetTransforms([]passage.Stage{blocking("in", n)}, func() {})
	subscriber := plugIn(t, b, 1)
	subscriber.say("SUB * 1\r\n")
	subscriber.barrier(t, 1)
	subscriber.hold()
	defer subscriber.release()

	publisher := plugIn(t, b, 2)
	publisher.say("PUB plain %d\r\n%s\r\n", congesting, strings.Repeat("p", congesting))
	publisher.barrier(t, 1)
	publisher.say("%s", floodOf(batches*fullBatch))
	publisher.barrier(t, 2)

	// The first trip may be over before the publisher learns of the congestion.
	stalls := b.Sessions().Dispatcher().Stalls()
	if stalls <= batches-batchesPerTrip || n.trips.Load() == 0 {
		t.Errorf("%d batches in %d trips were stalled %d times", batches, n.trips.Load(), stalls)
	}
}
