package backlog_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/trellismq/trellis/core/delivery/internal/backlog"
	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/internal/base/budget"
)

type route string

func (route) Receivers() int                   { return 1 }
func (r route) Equal(other backlog.Route) bool { return other == backlog.Route(r) }

// worker takes no message until it is opened.
type worker struct {
	open chan struct{}
	got  []string

	mu     sync.Mutex
	paused []string
}

func describe(e *backlog.Entry) string { return fmt.Sprintf("%v %#v", e.Route, e.Message()) }

func (w *worker) Deliver(batch []*backlog.Entry) {
	<-w.open
	for _, e := range batch {
		w.got = append(w.got, describe(e))
	}
}

func (w *worker) PauseUntil(server string, r pause.Request, room <-chan struct{}) {
	name := server + " " + r.Account + " " + r.Subject
	w.mu.Lock()
	w.paused = append(w.paused, name)
	w.mu.Unlock()
	<-room
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused = slices.DeleteFunc(w.paused, func(other string) bool { return other == name })
}

func (w *worker) pauses() []string {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.paused)
}

func (w *worker) drain() {
	close(w.open)
	synctest.Wait()
}

// checkOrder queues a message for each line of data, and expects the worker to get the same messages.
func checkOrder(t *testing.T, data []byte, connection uint64) {
	synctest.Test(t, func(t *testing.T) {
		w := &worker{open: make(chan struct{})}
		q := backlog.New("A", new(budget.Table), w)
		var want []string
		for line := range bytes.Lines(data) {
			n := len(line)
			m := backlog.Message{
				Subject: line[:n/5], Reply: line[n/5 : n/2], Payload: line[n/2:], HeaderSize: n / 7,
				Stored: append([]byte(nil), line[:n%2]...), Exported: append([]byte(nil), line[:n%3]...),
				Connection: connection,
			}
			to := route(fmt.Sprint(n%4 == 0))
			want = append(want, fmt.Sprintf("%v %#v", to, m))
			if err := q.Add(backlog.NewEntry(&m, to), backlog.Publishers{}); err != nil {
				t.Error(err)
			}
		}
		w.drain()
		if !slices.Equal(w.got, want) {
			t.Errorf("got %q, want %q", w.got, want)
		}
	})
}

func TestPackedMessagesLeaveABacklogUnchanged(t *testing.T) {
	t.Parallel()
	random := rand.NewChaCha8([32]byte{1})
	for n := range 100 {
		data := make([]byte, 40*n)
		_, _ = random.Read(data)
		checkOrder(t, data, random.Uint64())
	}
}

func FuzzBacklogRun(f *testing.F) {
	f.Add([]byte("one\n\nthree"), uint64(7))
	f.Fuzz(checkOrder)
}

// discarding is a worker that keeps no copy of large messages.
type discarding struct{ *worker }

func (w discarding) Deliver([]*backlog.Entry) { <-w.open }

func startDiscarding(memory int64) (*backlog.Queue, *worker) {
	budgets := new(budget.Table)
	budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Memory: memory} })
	w := &worker{open: make(chan struct{})}
	return backlog.New("A", budgets, discarding{w}), w
}

// addMiB adds a message that is charged a little less than 1 MiB.
func addMiB(q *backlog.Queue, subject string) error {
	m := backlog.Message{Payload: make([]byte, 1<<20-1<<10)}
	return q.Add(backlog.NewEntry(&m, route("r")), backlog.Publishers{Server: "s", Subject: subject})
}

func TestBacklogPausesPublishersLaterWithMoreMemory(t *testing.T) {
	t.Parallel()
	for memory, mark := range map[int64]int{16 << 20: 2, 256 << 20: 32, 16 << 30: 64} {
		synctest.Test(t, func(t *testing.T) {
			q, w := startDiscarding(memory)
			for n := 1; n <= mark+2; n++ {
				var want []string
				if n > mark {
					want = []string{"s A a"}
				}
				err := addMiB(q, "a")
				if got := w.pauses(); err != nil || !slices.Equal(got, want) {
					t.Errorf("with %d MiB of %d bytes: pauses %q, error %v", n, memory, got, err)
				}
			}
			w.drain()
			if got := w.pauses(); len(got) > 0 {
				t.Errorf("an empty backlog pauses %q", got)
			}
		})
	}
}

func TestFullBacklogRefusesUntilItIsDelivered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q, w := startDiscarding(8 << 20)
		taken := 0
		for taken < 20 && addMiB(q, "a") == nil {
			taken++
		}
		if taken < 2 || taken > 8 || !q.Congested() {
			t.Errorf("it has taken %d MiB; congested: %v", taken, q.Congested())
		}
		w.drain()
		if q.Congested() {
			t.Error("an empty backlog is congested")
		}
		for range taken {
			if err := addMiB(q, "a"); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestBoundedQueuePausesPublishersBeforeItIsFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &worker{open: make(chan struct{})}
		q := backlog.NewBounded("A", new(budget.Table), w)
		added := 0
		offer := func(megabytes int, add func(*backlog.Entry, backlog.Publishers) error) {
			for range megabytes {
				e := backlog.NewEntry(&backlog.Message{Payload: make([]byte, 1_000_000)}, route("r"))
				if add(e, backlog.Publishers{Server: "S", Subject: "a"}) == nil {
					added++
				}
			}
		}
		offer(4, q.Add)
		if paused := w.pauses(); len(paused) > 0 {
			t.Errorf("4 MB have paused %q", paused)
		}
		offer(20, q.Add)
		if paused := w.pauses(); len(paused) != 1 || added != 16 {
			t.Errorf("the queue has taken %d MB, and paused %q", added, paused)
		}
		offer(2, q.AddBeyondBound)
		w.drain()
		if paused := w.pauses(); len(w.got) != 18 || len(paused) > 0 {
			t.Errorf("delivered %d, paused %q", len(w.got), paused)
		}
	})
}
