package engine_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage/flush"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// onDisk is a store of the file driver on a disk that can lose power.
func onDisk(t testing.TB, d *faulty.Disk) storeSet {
	return storeSet{"main": openDriver(t, file.Driver{Disk: d}, `{"dir": "d", "journal_size": "64k", "segment_size": "16k", "reserve": 0}`)}
}

// answers are the messages that a client has acknowledged, and those of which it knows that they are.
type answers struct {
	mu               sync.Mutex
	given, confirmed map[uint64]bool
}

func (a *answers) confirm(seq uint64, then chan<- bool) func(error) {
	return func(err error) {
		a.mu.Lock()
		a.confirmed[seq] = err == nil
		a.mu.Unlock()
		then <- true
	}
}

func (a *answers) copies() (given, confirmed map[uint64]bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.given), maps.Clone(a.confirmed)
}

// Power can be lost at any moment: what was confirmed stays so, and what was not acknowledged comes again.
func TestPowerLosses(t *testing.T) {
	t.Parallel()
	for _, retention := range []engine.Retention{engine.Limits, engine.Interest, engine.WorkQueue} {
		for seed := range testsize.ForRace[uint64](4, 1) {
			losePower(t, retention, rand.New(rand.NewPCG(seed, uint64(retention))))
		}
	}
}

func losePower(t *testing.T, retention engine.Retention, random *rand.Rand) {
	d := faulty.New()
	h := build(t, onDisk(t, d)["main"], engine.Settings{Retention: retention})
	defer h.close()
	c := h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour})
	said := answers{given: make(map[uint64]bool), confirmed: make(map[uint64]bool)}
	var pending []uint64
	for turn := range 60 {
		h.publish("a", "b")
		for _, m := range h.fetch(c, random.IntN(4)+1).Deliveries {
			pending = append(pending, m.Seq)
		}
		for range random.IntN(3) {
			if len(pending) == 0 {
				break
			}
			at := random.IntN(len(pending))
			seq := pending[at]
			pending = append(pending[:at], pending[at+1:]...)
			said.mu.Lock()
			said.given[seq] = true
			said.mu.Unlock()
			if random.IntN(2) == 0 {
				c.Acknowledge(engine.Acknowledgement{Seq: seq}, nil)
				if random.IntN(2) == 0 {
					h.clock.Advance(time.Second) // what waits for company goes alone
					time.Sleep(time.Millisecond) // time for that; the test does not depend on it
				}
			}
			if random.IntN(2) == 0 { // perhaps for the second time
				told := make(chan bool, 1)
				c.Acknowledge(engine.Acknowledgement{Seq: seq}, said.confirm(seq, told))
				if random.IntN(2) == 0 {
					<-told
				}
			}
		}
		if turn%3 == 0 {
			_, confirmed := said.copies()
			left := d.Crash([]faulty.Loss{faulty.LoseUnsynced(), faulty.LoseSome(random.Uint64()), faulty.LoseNothing()}[random.IntN(3)])
			given, _ := said.copies()
			survives(t, left, uint64(2*turn+2), given, confirmed)
		}
	}
}

// survives looks at what a loss of power has left.
func survives(t *testing.T, left *faulty.Disk, published uint64, given, confirmed map[uint64]bool) {
	t.Helper()
	h := &fixture{TB: t, clock: clocktest.New(), stores: onDisk(t, left), frontend: newEventFrontend()}
	h.open()
	defer h.close()
	h.stream = h.engine.Recovered()[0]
	h.stream.Adopt(h.frontend)
	h.clock.Advance(2 * time.Hour)
	c := h.stream.Consumer("c")
	came := make(map[uint64]bool)
	for {
		page := h.fetch(c, 100)
		for _, m := range page.Deliveries {
			if confirmed[m.Seq] {
				t.Errorf("%d was acknowledged for sure, and comes again", m.Seq)
			}
			came[m.Seq] = true
		}
		if !page.More {
			break
		}
	}
	for seq := uint64(1); seq <= published; seq++ {
		if !came[seq] && !given[seq] {
			t.Errorf("%d was never acknowledged, and does not come", seq)
		}
	}
	if err := h.stream.Barrier(context.Background()); err != nil {
		t.Error(err)
	}
}

// A store that syncs rarely may lose its last writes, but not a stream that has moved to it or from it.
func TestPowerLossAfterAMoveKeepsOneWholeCopy(t *testing.T) {
	t.Parallel()
	open := func(main, other *faulty.Disk) storeSet {
		const settings = `{"dir": "d", "journal_size": "1M", "sync": "interval", "sync_interval": "1h"}`
		return storeSet{
			"main":  openDriver(t, file.Driver{Disk: main}, settings),
			"other": openDriver(t, file.Driver{Disk: other}, settings),
		}
	}
	main, other, stores := faulty.New(), faulty.New(), newCatalogued(t)
	stores.storeSet = open(main, other)
	e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
	must(t, err)
	f := newFrontend()
	name := engine.Name{Kind: "test", Account: "A", Stream: "S"}
	s, err := e.Create(t.Context(), name, engine.Settings{Store: "main"}, nil, f)
	must(t, err)
	f.publish(t, s, "a", "body")
	session, _ := stores.storeSet["main"].Session()
	must(t, session.Sync(flush.Request(t.Context())))
	must(t, s.MoveTo(t.Context(), "other"))
	poll.Until(t, func() error {
		if status := s.MoveStatus(); status != (engine.MoveStatus{}) {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
	session, _ = stores.storeSet["other"].Session()
	markers, err := storeio.Documents(t.Context(), session, []byte(layout.MovePrefix))
	if err != nil || len(markers) != 1 || len(markers[0].Value) == 0 {
		t.Errorf("no marker says that the move has finished: %v, %v", markers, err)
	}
	main = main.Crash(faulty.LoseUnsynced())
	other = other.Crash(faulty.LoseUnsynced())
	must(t, e.Close(t.Context()))

	stores.storeSet = open(main, other)
	want(t, "logs", fmt.Sprint(stores.logs(t)), "map[main:0 other:3]")
	e, err = engine.Open(t.Context(), engine.Options{Stores: stores})
	must(t, err)
	defer e.Close(t.Context())
	if found := e.Recovered(); len(found) != 1 || found[0].State() != s.State() {
		t.Errorf("%d streams are left, or the stream has changed", len(found))
	}
}
