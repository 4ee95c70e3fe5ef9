package dispatch

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

// dispatched is a Dispatcher whose jobs run until the test ends them.
type dispatched struct {
	Dispatcher
	changes, reads Queue
	clustered      bool

	mu      sync.Mutex
	running map[string]chan struct{} // by the name of the job
}

// send submits a request to a subject of the API under a name.
func (d *dispatched) send(name string, connection uint64, subject string, limit int) (dropped int) {
	tokens := append(strings.Split(strings.Replace(subject, "MSG.", "", 1), "."), "")
	access := map[string]Access{
		"STREAM.CREATE": WriteCatalog, "STREAM.INFO": ReadStream, "STREAM.GET": ReadStream, "STREAM.NAMES": ReadAccount,
	}[tokens[0]+"."+tokens[1]]
	locks, lane := Locks(connection, "A", tokens[2], access), Lane{}
	if d.clustered {
		if tokens[0] == "CONSUMER" {
			access = map[string]Access{"CREATE": WriteConsumer, "INFO": ReadConsumer, "NAMES": ReadStream}[tokens[1]]
		}
		locks = ClusterLocks(connection, "A", tokens[2], append(tokens, "")[3], access)
		lane = LaneOf("A", tokens[2], access)
	}
	j := &Job{Queue: &d.changes, Locks: locks, Lane: lane, Run: func(ctx context.Context) {
		end := make(chan struct{})
		d.mu.Lock()
		d.running[name] = end
		d.mu.Unlock()
		select {
		case <-end:
		case <-ctx.Done():
		}
	}}
	if tokens[1] == "INFO" || tokens[1] == "NAMES" {
		j.Queue = &d.reads
	}
	dropped = d.Submit(j, limit)
	synctest.Wait()
	return dropped
}

func (d *dispatched) end(name string) {
	d.mu.Lock()
	close(d.running[name])
	delete(d.running, name)
	d.mu.Unlock()
	synctest.Wait()
}

func (d *dispatched) names() (names []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name := range d.running {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func testDispatcher(t *testing.T, test func(*testing.T, *dispatched)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &dispatched{running: make(map[string]chan struct{})}
		defer d.changes.Close()
		defer d.reads.Close()
		test(t, d)
	})
}

func TestOnlyDependentRequestsOfOneConnectionWait(t *testing.T) {
	testDispatcher(t, func(t *testing.T, d *dispatched) {
		d.send("a", 1, "STREAM.CREATE.S", 0)
		d.send("b", 1, "STREAM.INFO.S", 0)
		d.send("c", 1, "STREAM.MSG.GET.S", 0)
		d.send("d", 1, "CONSUMER.CREATE.OTHER.c", 0)
		d.send("e", 2, "STREAM.INFO.S", 0)
		d.send("f", 1, "STREAM.CREATE.T", 0)
		d.send("g", 1, "STREAM.NAMES", 0)
		for _, step := range [][2]string{{"ade", "a"}, {"bcdef", "f"}, {"bcde", "d"}, {"bceg", "g"}} {
			if got := strings.Join(d.names(), ""); got != step[0] {
				t.Fatalf("running %q, want %q", got, step[0])
			}
			d.end(step[1])
		}
	})
}

// However requests arrive and end, each runs once, never before an earlier change of its stream has ended, and
// nothing is retained.
func TestRequestsFollowEarlierChangesOfTheirStream(t *testing.T) {
	testDispatcher(t, func(t *testing.T, d *dispatched) {
		random := rand.New(rand.NewPCG(1, 2))
		calls := []string{"STREAM.CREATE.", "STREAM.PURGE.", "STREAM.INFO.", "STREAM.MSG.GET."}
		var open []string // in order of arrival: subject, a blank, a serial number
		for i := 0; i < 300 || len(open) > 0; i++ {
			if i < 300 && (len(open) == 0 || random.IntN(3) > 0) {
				subject := calls[random.IntN(len(calls))] + string(rune('A'+random.IntN(3)))
				open = append(open, subject+" "+strings.Repeat("i", i))
				d.send(open[len(open)-1], 1, subject, 0)
				continue
			}
			running := d.names()
			name := running[random.IntN(len(running))]
			at := slices.Index(open, name)
			stream := name[strings.Index(name, " ")-2:][:3]
			for _, earlier := range open[:at] {
				if strings.Contains(earlier, stream) && strings.Contains(earlier+name, "E.") { // CREATE or PURGE
					t.Fatalf("%.20s runs before %.20s has ended", name, earlier)
				}
			}
			open = slices.Delete(open, at, at+1)
			d.end(name)
		}
		if len(d.latest) > 0 || d.Stats(&d.changes) != (Stats{}) || d.Stats(&d.reads) != (Stats{}) {
			t.Errorf("left over: %v, %v", d.latest, d.blocked)
		}
	})
}

// When too many requests wait, all of them are dropped, whether they wait for a worker or for each other.
func TestQueueDropsAll(t *testing.T) {
	testDispatcher(t, func(t *testing.T, d *dispatched) {
		const limit = 3
		for i := range uint64(maxWorkers) {
			d.send(string(rune('0'+i)), 1+i, "STREAM.PURGE.S", limit)
		}
		d.send("read", 1, "STREAM.INFO.S", limit)
		for i, want := range []int{0, 0, 0, limit, 0} {
			if dropped := d.send("change", uint64(1+i%2*100), "STREAM.PURGE.S", limit); dropped != want {
				t.Errorf("with request %d %d were dropped, want %d", i, dropped, want)
			}
		}
		if !slices.Contains(d.names(), "read") {
			t.Error("a request of the other queue was lost")
		}
	})
}

func TestInAClusterOnlyRequestsForOneNameWait(t *testing.T) {
	testDispatcher(t, func(t *testing.T, d *dispatched) {
		d.clustered = true
		d.send("a", 1, "STREAM.CREATE.S", 0)
		d.send("b", 1, "STREAM.CREATE.T", 0)
		d.send("c", 1, "STREAM.NAMES", 0)
		d.send("d", 1, "CONSUMER.CREATE.S.x", 0)
		d.send("e", 1, "CONSUMER.CREATE.S.y", 0)
		d.send("f", 1, "CONSUMER.INFO.S.x", 0)
		d.send("g", 1, "CONSUMER.NAMES.S", 0)
		d.send("h", 1, "STREAM.PURGE.S", 0)
		for _, step := range [][2]string{
			{"abc", "a"}, {"bcde", "d"}, {"bcef", "e"}, {"bcfg", "g"}, {"bcf", "f"}, {"bch", "h"},
		} {
			if got := strings.Join(d.names(), ""); got != step[0] {
				t.Fatalf("running %q, want %q", got, step[0])
			}
			d.end(step[1])
		}
	})
}

func TestRequestsAboutOneStreamTakeOnlyTheirLane(t *testing.T) {
	testDispatcher(t, func(t *testing.T, d *dispatched) {
		const held = 3
		d.clustered = true
		d.reads.MaxWorkers = laneWidth + 1
		for i := range laneWidth + held {
			d.send(fmt.Sprint("stuck", i), uint64(1+i), "STREAM.INFO.STUCK", 0)
		}
		expect := func(want Stats) {
			t.Helper()
			if got := d.Stats(&d.reads); got != want {
				t.Fatalf("got %+v, want %+v", got, want)
			}
		}
		expect(Stats{Waiting: held, Running: laneWidth})
		d.send("healthy", 1, "STREAM.INFO.HEALTHY", 0)
		expect(Stats{Waiting: held, Running: laneWidth + 1})
		d.end("stuck0")
		expect(Stats{Waiting: held - 1, Running: laneWidth + 1})
		d.send("third", 1, "STREAM.INFO.THIRD", 0) // it waits for a worker
		if dropped := d.send("last", 1, "STREAM.INFO.STUCK", held); dropped != held {
			t.Errorf("%d were dropped, want %d", dropped, held)
		}
		for len(d.names()) > 0 {
			d.end(d.names()[0])
		}
		if expect(Stats{}); len(d.reads.lanes) > 0 {
			t.Errorf("left over: %v", d.reads.lanes)
		}
	})
}
