package delivery

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// fakeConsumer is a Consumer whose state the test sets.
type fakeConsumer struct {
	state     engine.ConsumerState
	gone      map[string]bool // inboxes without a subscriber
	lookups   int             // calls of HasInterest
	pinEvents []string        // "pinned", or the reason for unpinning
}

func (c *fakeConsumer) State() engine.ConsumerState { return c.state }
func (c *fakeConsumer) Unpinned(reason string)      { c.pinEvents = append(c.pinEvents, reason) }
func (c *fakeConsumer) MaxMessageSize() int64       { return 1 << 20 }
func (c *fakeConsumer) Unavailable() error          { return nil }
func (c *fakeConsumer) NewFlowSubject() string      { return wire.RandomName() }

func (c *fakeConsumer) HasInterest(inbox []byte) bool {
	c.lookups++
	return !c.gone[string(inbox)]
}

func (c *fakeConsumer) HasSpecificInterest(inbox []byte) bool { return !c.gone[string(inbox)] }

func (c *fakeConsumer) Pinned(id string) {
	if id != "" {
		c.pinEvents = append(c.pinEvents, "pinned")
	}
}

// queueTest drives a Pull at a time that the test sets.
type queueTest struct {
	*testing.T
	*Pull
	fakeConsumer
	now int64
}

func newQueueTest(t *testing.T, policy api.PriorityPolicy) *queueTest {
	q := &queueTest{T: t, gone: make(map[string]bool)}
	q.Pull = NewPull(&q.fakeConsumer, new(Outbox), 0)
	q.out.Open()
	q.Configure(&api.ConsumerConfig{PriorityPolicy: policy, PriorityTimeout: time.Minute})
	return q
}

func (q *queueTest) request(inbox string, options api.PullRequest) *request {
	options.Batch = max(options.Batch, 1)
	r := newRequest(options, []byte(inbox), q.now)
	q.enqueue(r)
	return r
}

// deliver assigns messages of these sizes while a request takes them, and returns the inboxes.
func (q *queueTest) deliver(sizes ...int) string {
	var to []string
	q.generation++
	for i, size := range sizes {
		r := q.pick(size, backlog{uint64(len(sizes) - i), q.state.Pending}, nil)
		if r == nil {
			break
		}
		q.pinIfFree(r, q.now)
		q.charge(r, size, q.now)
		to = append(to, string(r.inbox))
	}
	return strings.Join(to, " ")
}

// statuses returns the status messages since the last call.
func (q *queueTest) statuses() (all []string) {
	shorten := strings.NewReplacer("NATS/1.0 ", "", "\r\n\r\n", "", "\r\n", "|")
	for _, m := range q.out.Messages {
		all = append(all, string(m.Subject)+": "+shorten.Replace(string(m.Header)))
	}
	q.out.Reset()
	return all
}

func (q *queueTest) wantStatuses(want ...string) {
	q.Helper()
	if got := q.statuses(); !slices.Equal(got, want) {
		q.Errorf("clients received %q, want %q", got, want)
	}
}

func (q *queueTest) wantDelivered(got, want string) {
	q.Helper()
	if got != want {
		q.Errorf("delivered to %q, want %q", got, want)
	}
}

func TestPullQueueServesRoundRobin(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.request("a", api.PullRequest{Batch: 3})
	q.request("b", api.PullRequest{Batch: 2})
	if q.queue.messages != 5 || q.Waiting() != 2 {
		t.Errorf("%d requests want %d messages", q.Waiting(), q.queue.messages)
	}
	q.wantDelivered(q.deliver(1, 1, 1, 1, 1, 1), "a b a b a")
	q.wantStatuses()
	if q.queue.messages != 0 || q.Waiting() != 0 || q.queue.head != nil || q.queue.tail != nil {
		t.Errorf("%d requests are left, wanting %d", q.Waiting(), q.queue.messages)
	}
}

func TestPullQueueClientsThatLeave(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.request("a", api.PullRequest{Batch: 9})
	q.request("b", api.PullRequest{Batch: 2})
	q.gone["a"] = true
	q.wantDelivered(q.deliver(1, 1, 1), "b b")
	q.request("b", api.PullRequest{})
	q.gone["b"] = true
	q.Prune()
	if q.Waiting() != 0 {
		t.Errorf("%d requests are left", q.Waiting())
	}
	q.wantStatuses()
}

func TestPullQueueBytes(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.request("a", api.PullRequest{Batch: 9, MaxBytes: 10})
	q.wantDelivered(q.deliver(4, 6), "a a")
	q.wantStatuses() // the budget is used exactly
	q.request("a", api.PullRequest{Batch: 2, MaxBytes: 10})
	q.wantDelivered(q.deliver(4, 5), "a a")
	q.wantStatuses("a: 409 Batch Completed|Nats-Pending-Messages: 0|Nats-Pending-Bytes: 1")
	q.request("a", api.PullRequest{Batch: 3, MaxBytes: 10})
	q.request("b", api.PullRequest{Batch: 2})
	q.wantDelivered(q.deliver(9, 2, 2), "a b b")
	q.wantStatuses("a: 409 Message Size Exceeds MaxBytes|Nats-Pending-Messages: 2|Nats-Pending-Bytes: 1")
}

func TestPullQueueNoWait(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.request("a", api.PullRequest{Batch: 3, NoWait: true})
	q.request("b", api.PullRequest{Batch: 3, NoWait: true, Expires: time.Second})
	q.request("c", api.PullRequest{Batch: 3})
	q.CaughtUp()
	q.wantStatuses("a: 404 No Messages")
	q.wantDelivered(q.deliver(1), "b")
	q.CaughtUp()
	q.wantStatuses("b: 404 No Messages")
	if q.Waiting() != 1 {
		t.Errorf("%d requests are left", q.Waiting())
	}
}

func TestPartlyServedNoWaitPullThatIsHeldBackEndsAtItsFirstHeartbeat(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.Configure(&api.ConsumerConfig{AckPolicy: api.AckExplicit, MaxAckPending: 1, MaxWaiting: 10})
	q.now = 1e18
	q.state.Remaining = 20
	q.request("a", api.PullRequest{Batch: 3, NoWait: true, Expires: time.Minute, IdleHeartbeat: time.Second})
	q.request("b", api.PullRequest{Batch: 3, NoWait: true, Expires: time.Minute, IdleHeartbeat: 2 * time.Second})
	q.wantDelivered(q.deliver(1), "a")
	q.state.Pending = 1
	q.CaughtUp()
	q.wantStatuses()
	q.Tick(q.now + int64(time.Second))
	q.wantStatuses("a: 404 No Messages")
	q.Tick(q.now + int64(2*time.Second))
	if q.Waiting() != 1 {
		t.Error("the request without a message has ended too")
	}
}

func TestPullQueueTime(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	start := int64(1e18)
	q.state.Delivered.Consumer, q.state.Scanned = 3, 8
	q.now = start
	q.request("a", api.PullRequest{Batch: 3, Expires: 10 * time.Second, IdleHeartbeat: 4 * time.Second})
	q.request("b", api.PullRequest{Expires: 6 * time.Second, MaxBytes: 7})
	step := func(d, next time.Duration) {
		t.Helper()
		q.now = start + int64(d)
		want := start + int64(next)
		if next == 0 {
			want = nanotime.Never
		}
		if got := q.Tick(q.now); got != want {
			t.Errorf("after %v: next at %v, want %v", d, time.Duration(got-start), next)
		}
	}
	step(time.Second, 4*time.Second)
	q.wantStatuses()
	q.wantDelivered(q.deliver(1), "a")
	step(4*time.Second, 5*time.Second) // from the message on
	q.wantStatuses()
	step(5*time.Second, 6*time.Second)
	q.wantStatuses("a: 100 Idle Heartbeat|Nats-Last-Consumer: 3|Nats-Last-Stream: 8")
	step(6*time.Second, 9*time.Second)
	q.wantStatuses("b: 408 Request Timeout|Nats-Pending-Messages: 1|Nats-Pending-Bytes: 7")
	step(10*time.Second, 0)
	q.wantStatuses("a: 408 Request Timeout|Nats-Pending-Messages: 2|Nats-Pending-Bytes: 0")
	q.request("c", api.PullRequest{Expires: -1})
	step(10*time.Second, 0)
	q.wantStatuses("c: 408 Request Timeout|Nats-Pending-Messages: 1|Nats-Pending-Bytes: 0")
}

func TestPullQueueEnds(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.request("a", api.PullRequest{Batch: 3})
	q.Stop(true)
	q.wantStatuses("a: 409 Consumer Deleted")
	q.request("b", api.PullRequest{Batch: 3})
	q.Stop(false)
	q.wantStatuses("b: 409 Server Shutdown|Nats-Pending-Messages: 3|Nats-Pending-Bytes: 0")
	if q.Waiting() != 0 || q.queue.messages != 0 {
		t.Errorf("%d requests are left, wanting %d", q.Waiting(), q.queue.messages)
	}
}

func TestPullQueuePriorities(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityPrioritized)
	q.request("late", api.PullRequest{Batch: 2, Priority: 5})
	q.request("a", api.PullRequest{Batch: 2, Priority: 1})
	q.request("b", api.PullRequest{Batch: 2, Priority: 1})
	q.request("first", api.PullRequest{Batch: 1})
	q.wantDelivered(q.deliver(1, 1, 1, 1, 1, 1, 1), "first a b a b late late")
}

func TestPullQueueOverflow(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityOverflow)
	q.request("a", api.PullRequest{Batch: 9, MinPending: 3})
	q.wantDelivered(q.deliver(1, 1, 1, 1), "a a")
	q.request("b", api.PullRequest{MinAckPending: 5})
	q.state.Pending = 4
	if r := q.pick(1, backlog{1, q.state.Pending}, nil); r != nil {
		t.Errorf("%s was served below its minimum", r.inbox)
	}
	q.state.Pending++
	if r := q.pick(1, backlog{1, q.state.Pending}, nil); r == nil || string(r.inbox) != "b" {
		t.Error("no request was served at the minimum")
	}
	q.state.Pending = 0
	q.request("c", api.PullRequest{})
	q.wantDelivered(q.deliver(1), "c")
}

func TestPullQueuePinnedClient(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityPinned)
	old := q.request("old", api.PullRequest{ID: "gone"})
	a := q.request("a", api.PullRequest{Batch: 4})
	q.request("b", api.PullRequest{Batch: 4})
	q.wantDelivered(q.deliver(1, 1), "a a")
	q.wantStatuses("old: 423 Nats-Wrong-Pin-Id|Nats-Pending-Messages: 1|Nats-Pending-Bytes: 0")
	if old.messagesLeft != 1 || a.ID != q.pin.id || len(a.ID) != 22 {
		t.Errorf("%q is pinned, the request has %q", q.pin.id, a.ID)
	}
	q.now += int64(40 * time.Second)
	q.renewPin("another", q.now)
	q.renewPin(a.ID, q.now)
	if next := q.Tick(q.now + int64(59*time.Second)); next != q.now+int64(time.Minute) {
		t.Errorf("the pin ends at %d", next)
	}
	q.Tick(q.now + int64(time.Minute))
	q.wantDelivered(q.deliver(1, 1), "b b")
	q.wantStatuses("a: 423 Nats-Wrong-Pin-Id|Nats-Pending-Messages: 2|Nats-Pending-Bytes: 0")
	q.Unpin()
	if want := []string{"pinned", unpinnedByTimeout, "pinned", unpinnedByAdmin}; !slices.Equal(q.pinEvents, want) {
		t.Errorf("events %q, want %q", q.pinEvents, want)
	}
}

func TestRequestThatCannotBeReachedEnds(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.request("denied", api.PullRequest{Batch: 9})
	q.request("b", api.PullRequest{Batch: 9})
	q.Undeliverable([]byte("denied"))
	q.wantDelivered(q.deliver(1, 1), "b b")
}

func TestLargestBatch(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.request("a", api.PullRequest{})
	q.request("b", api.PullRequest{Batch: math.MaxInt})
	if got := q.Wanted(); got != MaxBatch {
		t.Errorf("%d messages are wanted", got)
	}
}

func TestPullReplaysAtTheOriginalPace(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.pacer.replayUntil = 2
	q.request("a", api.PullRequest{Batch: 2, NoWait: true})
	take := func(seq uint64, stored, now int64) bool {
		var d engine.Delivery
		d.Seq, d.Time = seq, stored
		m := q.out.Format(&d, "", false)
		return q.Assign(m, &d, now)
	}
	if !take(1, 10, 100) || take(2, 60, 100) {
		t.Fatal("the first message, and no other, is to go at once")
	}
	q.CaughtUp()
	if next := q.Tick(100); next != 150 || q.Wanted() != 0 {
		t.Errorf("it rests until %d and wants %d", next, q.Wanted())
	}
	if q.Tick(150); q.Wanted() != 1 || !take(2, 60, 150) {
		t.Error("the second message does not go when it is due")
	}
}

func TestLongQueueChecksOnlyTheRequestsThatCanBeServed(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	for i := range 500 {
		q.request(strconv.Itoa(i), api.PullRequest{})
	}
	q.gone["0"] = true
	q.state.Remaining, q.state.Queued = 2, 1
	if wanted := q.Wanted(); wanted != 3 || q.lookups != 4 {
		t.Errorf("%d messages are wanted after %d lookups", wanted, q.lookups)
	}
	q.wantDelivered(q.deliver(1, 1, 1), "1 2 3")
}
