package jetstream

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// queueTest is a queue of pull requests at a time that the test says.
type queueTest struct {
	*testing.T
	pull
	now      int64
	consumer engine.ConsumerState
	gone     map[string]bool // inboxes that nobody listens to
}

func newQueueTest(t *testing.T, policy api.PriorityPolicy) *queueTest {
	q := &queueTest{T: t, gone: make(map[string]bool)}
	q.policy, q.out = policy, new(outbox)
	q.out.open()
	q.pin.timeout = time.Minute
	q.pin.changed = func(string, string) {}
	q.state = func() engine.ConsumerState { return q.consumer }
	q.listens = func(inbox []byte) bool { return !q.gone[string(inbox)] }
	return q
}

func (q *queueTest) ask(inbox string, r api.PullRequest) *pullRequest {
	r.Batch = max(r.Batch, 1)
	asked := newPullRequest(r, []byte(inbox), q.now)
	q.add(asked)
	return asked
}

// deliver hands out as many messages as there is somebody for, and returns the inboxes.
func (q *queueTest) deliver(sizes ...int) string {
	var to []string
	q.round++
	for i, size := range sizes {
		r := q.next(size, backlog{uint64(len(sizes) - i), q.consumer.Pending})
		if r == nil {
			break
		}
		q.hold(r, q.now)
		q.serve(r, size, q.now)
		to = append(to, string(r.inbox))
	}
	return strings.Join(to, " ")
}

// said returns what clients were told since the last call.
func (q *queueTest) said() []string {
	var all []string
	for _, o := range q.out.batch {
		all = append(all, string(o.Subject)+": "+strings.TrimSuffix(strings.ReplaceAll(strings.TrimPrefix(string(o.Header), "NATS/1.0 "), "\r\n", "|"), "||"))
	}
	q.out.reset()
	return all
}

func (q *queueTest) wantSaid(want ...string) {
	q.Helper()
	if got := q.said(); !slices.Equal(got, want) {
		q.Errorf("clients were told %q, want %q", got, want)
	}
}

func (q *queueTest) wantDelivered(got, want string) {
	q.Helper()
	if got != want {
		q.Errorf("delivered to %q, want %q", got, want)
	}
}

func TestPullQueueTurns(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.ask("a", api.PullRequest{Batch: 3})
	q.ask("b", api.PullRequest{Batch: 2})
	if q.wanted != 5 || q.count != 2 {
		t.Errorf("%d requests want %d messages", q.count, q.wanted)
	}
	q.wantDelivered(q.deliver(1, 1, 1, 1, 1, 1), "a b a b a")
	q.wantSaid()
	if q.wanted != 0 || q.count != 0 || q.first != nil || q.last != nil {
		t.Errorf("%d requests are left, wanting %d", q.count, q.wanted)
	}
}

func TestPullQueueClientsThatLeave(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.ask("a", api.PullRequest{Batch: 9})
	q.ask("b", api.PullRequest{Batch: 2})
	q.gone["a"] = true
	q.wantDelivered(q.deliver(1, 1, 1), "b b")
	q.ask("b", api.PullRequest{})
	q.gone["b"] = true
	q.reap()
	if q.count != 0 {
		t.Errorf("%d requests are left", q.count)
	}
	q.wantSaid()
}

func TestPullQueueBytes(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.ask("a", api.PullRequest{Batch: 9, MaxBytes: 10})
	q.wantDelivered(q.deliver(4, 6), "a a")
	q.wantSaid() // the budget is used exactly
	q.ask("a", api.PullRequest{Batch: 2, MaxBytes: 10})
	q.wantDelivered(q.deliver(4, 5), "a a")
	q.wantSaid("a: 409 Batch Completed|Nats-Pending-Messages: 0|Nats-Pending-Bytes: 1")
	q.ask("a", api.PullRequest{Batch: 3, MaxBytes: 10})
	q.ask("b", api.PullRequest{Batch: 2})
	q.wantDelivered(q.deliver(9, 2, 2), "a b b")
	q.wantSaid("a: 409 Message Size Exceeds MaxBytes|Nats-Pending-Messages: 2|Nats-Pending-Bytes: 1")
}

func TestPullQueueNoWait(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.ask("a", api.PullRequest{Batch: 3, NoWait: true})
	q.ask("b", api.PullRequest{Batch: 3, NoWait: true, Expires: time.Second})
	q.ask("c", api.PullRequest{Batch: 3})
	q.drained()
	q.wantSaid("a: 404 No Messages")
	q.wantDelivered(q.deliver(1), "b")
	q.drained()
	q.wantSaid("b: 404 No Messages")
	if q.count != 1 {
		t.Errorf("%d requests are left", q.count)
	}
}

func TestPullQueueTime(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	start := int64(1e18)
	q.now = start
	q.ask("a", api.PullRequest{Batch: 3, Expires: 10 * time.Second, IdleHeartbeat: 4 * time.Second})
	q.ask("b", api.PullRequest{Expires: 6 * time.Second, MaxBytes: 7})
	step := func(d, next time.Duration) {
		t.Helper()
		q.now = start + int64(d)
		want := start + int64(next)
		if next == 0 {
			want = never
		}
		if got := q.tick(q.now, func() progress { return progress{3, 8} }); got != want {
			t.Errorf("after %v: next at %v, want %v", d, time.Duration(got-start), next)
		}
	}
	step(time.Second, 4*time.Second)
	q.wantSaid()
	q.wantDelivered(q.deliver(1), "a")
	step(4*time.Second, 5*time.Second) // from the message on
	q.wantSaid()
	step(5*time.Second, 6*time.Second)
	q.wantSaid("a: 100 Idle Heartbeat|Nats-Last-Consumer: 3|Nats-Last-Stream: 8")
	step(6*time.Second, 9*time.Second)
	q.wantSaid("b: 408 Request Timeout|Nats-Pending-Messages: 1|Nats-Pending-Bytes: 7")
	step(10*time.Second, 0)
	q.wantSaid("a: 408 Request Timeout|Nats-Pending-Messages: 2|Nats-Pending-Bytes: 0")
	q.ask("c", api.PullRequest{Expires: -1})
	step(10*time.Second, 0)
	q.wantSaid("c: 408 Request Timeout|Nats-Pending-Messages: 1|Nats-Pending-Bytes: 0")
}

func TestPullQueueEnds(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.ask("a", api.PullRequest{Batch: 3})
	q.end(true)
	q.wantSaid("a: 409 Consumer Deleted")
	q.ask("b", api.PullRequest{Batch: 3})
	q.end(false)
	q.wantSaid("b: 409 Server Shutdown|Nats-Pending-Messages: 3|Nats-Pending-Bytes: 0")
	if q.count != 0 || q.wanted != 0 {
		t.Errorf("%d requests are left, wanting %d", q.count, q.wanted)
	}
}

func TestPullQueuePriorities(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityPrioritized)
	q.ask("late", api.PullRequest{Batch: 2, Priority: 5})
	q.ask("a", api.PullRequest{Batch: 2, Priority: 1})
	q.ask("b", api.PullRequest{Batch: 2, Priority: 1})
	q.ask("first", api.PullRequest{Batch: 1})
	q.wantDelivered(q.deliver(1, 1, 1, 1, 1, 1, 1), "first a b a b late late")
}

func TestPullQueueOverflow(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityOverflow)
	q.ask("a", api.PullRequest{Batch: 9, MinPending: 3})
	q.wantDelivered(q.deliver(1, 1, 1, 1), "a a")
	q.ask("b", api.PullRequest{MinAckPending: 5})
	q.consumer.Pending = 4
	if r := q.next(1, backlog{1, q.consumer.Pending}); r != nil {
		t.Errorf("%s was served below its minimum", r.inbox)
	}
	q.consumer.Pending++
	if r := q.next(1, backlog{1, q.consumer.Pending}); r == nil || string(r.inbox) != "b" {
		t.Error("nobody was served at the minimum")
	}
	q.consumer.Pending = 0
	q.ask("c", api.PullRequest{})
	q.wantDelivered(q.deliver(1), "c")
}

func TestPullQueuePinnedClient(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityPinned)
	var news []string
	q.pin.changed = func(id, reason string) {
		if id == "" {
			t.Error("nobody was pinned")
		}
		news = append(news, reason)
	}
	old := q.ask("old", api.PullRequest{ID: "gone"})
	a := q.ask("a", api.PullRequest{Batch: 4})
	q.ask("b", api.PullRequest{Batch: 4})
	q.wantDelivered(q.deliver(1, 1), "a a")
	q.wantSaid("old: 423 Nats-Wrong-Pin-Id|Nats-Pending-Messages: 1|Nats-Pending-Bytes: 0")
	if old.left != 1 || a.ID != q.pin.id || len(a.ID) != 22 {
		t.Errorf("%q is pinned, the request has %q", q.pin.id, a.ID)
	}
	q.now += int64(40 * time.Second)
	q.renew("another", q.now)
	q.renew(a.ID, q.now)
	if next := q.tick(q.now+int64(59*time.Second), nil); next != q.now+int64(time.Minute) {
		t.Errorf("the pin ends at %d", next)
	}
	q.tick(q.now+int64(time.Minute), nil)
	q.wantDelivered(q.deliver(1, 1), "b b")
	q.wantSaid("a: 423 Nats-Wrong-Pin-Id|Nats-Pending-Messages: 2|Nats-Pending-Bytes: 0")
	q.unpin(unpinnedByAdmin)
	if want := []string{"", unpinnedByTimeout, "", unpinnedByAdmin}; !slices.Equal(news, want) {
		t.Errorf("told of %q, want %q", news, want)
	}
}

func TestRequestThatCannotBeReachedEnds(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.ask("denied", api.PullRequest{Batch: 9})
	q.ask("b", api.PullRequest{Batch: 9})
	q.lost([]byte("denied"))
	q.wantDelivered(q.deliver(1, 1), "b b")
}

func TestLargestBatch(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.ask("a", api.PullRequest{})
	q.ask("b", api.PullRequest{Batch: math.MaxInt})
	if got := q.want(); got != pageMessages {
		t.Errorf("%d messages are wanted", got)
	}
}

func TestPullReplaysAtTheOriginalPace(t *testing.T) {
	t.Parallel()
	q := newQueueTest(t, api.PriorityNone)
	q.pace.replayed = 2
	q.ask("a", api.PullRequest{Batch: 2, NoWait: true})
	take := func(seq uint64, stored, now int64) bool {
		var d engine.Delivery
		d.Seq, d.Time = seq, stored
		m := q.out.message(&d, "", false)
		return q.take(&m, &d, now)
	}
	if !take(1, 10, 100) || take(2, 60, 100) {
		t.Fatal("the first message, and no other, is to go at once")
	}
	q.drained()
	if next := q.tick(100, nil); next != 150 || q.want() != 0 {
		t.Errorf("it rests until %d and wants %d", next, q.want())
	}
	if q.tick(150, nil); q.want() != 1 || !take(2, 60, 150) {
		t.Error("the second message does not go when it is due")
	}
}
