//go:build simulation

package simulation

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	faultPeriod = 30 * time.Second
	// recoveryLimit is how long anything may take once the faults have ended. Some retries back off to a minute.
	recoveryLimit  = 150 * time.Second
	requestTimeout = 3 * time.Second
	poll           = 100 * time.Millisecond
)

// world is one run: the servers, their surroundings, and what the clients have seen.
type world struct {
	history
	t          *testing.T
	seed       uint64
	offered    []string // the features that the seed may choose
	site       *site    // nil unless the run is one of planned changes
	limits     *limits  // nil unless the run is one near the limits
	network    *vnet.Network
	objects    *objectService
	database   database
	policyDown atomic.Bool // the backend that decides on subjects fails
	servers    []*server
	moments    moments
	copies     copies
	drops      dropCounts
	ledgers    sync.Map // by name
	admin      jetstream.JetStream

	// Features add to these while they start. Operations may add checks.
	streams []*stream
	checks  []check
	plain   []plainPublishes

	workers  sync.WaitGroup
	stopping atomic.Bool // no further publish, operation or fault begins

	activeFaults atomic.Int32
	wiping       atomic.Bool // a wiped server is catching up

	disturbed   atomic.Bool // a fault other than an outage of the database has begun
	storesMoved atomic.Bool // the operator has begun to move all streams of a store

	lostMajority atomic.Bool
	disposable   atomic.Bool // servers start with `lost_volume: resume`
	repairing    atomic.Bool // the operator is busy with a damaged store, and begins no operation
	paused       atomic.Bool // no further fault begins
}

// check is a condition that must come true once the faults have ended.
type check struct {
	what  string
	holds func() error
}

func (w *world) finally(what string, holds func() error) {
	w.checks = append(w.checks, check{what, holds})
}

func (w *world) clustered() bool { return len(w.servers) > 1 }

func newWorld(seed uint64) *world {
	w := &world{seed: seed}
	for _, f := range features {
		w.offered = append(w.offered, f.name)
	}
	w.addServers("n", pick(w.dice("servers"), 1, 3, 3, 3, 3, 3, 5))
	return w
}

func (w *world) addServers(prefix string, count int) {
	for i := range count {
		w.servers = append(w.servers, &server{w: w, name: fmt.Sprint(prefix, i+1)})
	}
}

// simulate runs a seed. The first violation ends the process.
func simulate(t *testing.T, network *vnet.Network, seed uint64) {
	w := newWorld(seed)
	w.began = time.Now()
	w.start(t, network)
	for _, f := range features {
		if !w.uses(f.name) {
			continue
		}
		w.logf("feature %s", f.name)
		if f.start != nil {
			f.start(w, w.dice(f.name))
		}
	}
	w.disturb()
	w.judge()
}

// start starts the servers, and connects the operator.
func (w *world) start(t *testing.T, network *vnet.Network) {
	w.t = t
	w.network = network
	w.objects = newObjectService(w.dice("objects"))
	w.startServers()
	w.admin = w.connect(w.dice("admin"))
}

func (w *world) startServers() {
	d := w.dice("links")
	for i, s := range w.servers {
		for _, other := range w.servers[:i] {
			w.network.Link(s.name, other.name).SetLatency(between(d, 200*time.Microsecond, 5*time.Millisecond))
		}
		s.dir = w.t.TempDir()
		go s.supervise()
	}
	w.logf("%d servers", len(w.servers))
	w.await("the first start", w.healthy)
}

// disturb runs the operations and the faults, and waits for their end.
func (w *world) disturb() {
	chosenOperations, chosenFaults := w.choose(operations), w.chooseFaults(faults)
	lastFault := time.Now().Add(faultPeriod) // also if a finale is still waiting for the servers to recover
	w.repeat("operator", 3*poll, 3*time.Second, func(d dice) {
		if len(chosenOperations) > 0 && !w.repairing.Load() {
			pick(d, chosenOperations...).run(w, d)
		}
	})
	for i := range pick(w.dice("overlap"), 1, 2, 3, 3, 4, 4) {
		w.repeat(fmt.Sprint("faults ", i), 200*time.Millisecond, 5*time.Second, func(d dice) {
			w.activeFaults.Add(1)
			defer w.activeFaults.Add(-1)
			if len(chosenFaults) > 0 && !w.paused.Load() && time.Now().Before(lastFault) {
				pick(d, chosenFaults...).run(w, d)
			}
		})
	}
	if chosen, d := w.chooseFaults(finales), w.dice("finale"); len(chosen) > 0 {
		d.sleep(time.Second, faultPeriod/6)
		pick(d, chosen...).run(w, d)
	} else {
		time.Sleep(faultPeriod)
	}
	w.stopping.Store(true)
	w.logf("no further faults")
	w.workers.Wait()
}

// judge runs the checks twice, the second time after a power loss everywhere, so that no cache hides a loss.
func (w *world) judge() {
	w.runChecks()
	w.logf("all servers lose power")
	killAll(w.servers, faulty.LoseUnsynced())
	changeAndStart(w.servers, func(*server) {})
	w.runChecks()
}

func (w *world) runChecks() {
	w.await("all servers to be healthy", w.healthy)
	w.await("doctor to find all well", func() error {
		err := w.well()
		if err != nil {
			w.resumeMirror(err.Error())
		}
		return err
	})
	for _, c := range w.checks {
		w.await(c.what, c.holds)
	}
	w.judgePlainPublishes()
}

// repeat calls step after random pauses, until the run is stopping.
func (w *world) repeat(purpose string, least, most time.Duration, step func(dice)) {
	d := w.dice(purpose)
	w.workers.Go(func() {
		for d.sleep(least, most); !w.stopping.Load(); d.sleep(least, most) {
			step(d)
		}
	})
}

// alone waits until the calling fault is the only one, and keeps it so until resume is called. The caller must have
// called copies.risk, so that no two wait for each other.
func (w *world) alone() (resume func()) {
	w.paused.Store(true)
	for w.activeFaults.Load() > 1 {
		time.Sleep(poll)
	}
	return func() { w.paused.Store(false) }
}

// retry calls attempt until it succeeds or the time is up, and returns its last error.
func retry(limit time.Duration, attempt func() error) error {
	began := time.Now()
	for {
		err := attempt()
		if err == nil || time.Since(began) >= limit {
			return err
		}
		time.Sleep(poll + time.Since(began)/10)
	}
}

// await calls attempt until it succeeds. It is a violation if that outlasts the faults by more than recoveryLimit.
func (w *world) await(what string, attempt func() error) {
	if err := retry(faultPeriod+recoveryLimit, attempt); err != nil {
		w.violate(stuck, "waiting for %s: %v; health: %v", what, err, w.healthy())
	}
}

func (w *world) healthy() (err error) {
	for _, s := range w.servers {
		err = errors.Join(err, s.healthy())
	}
	return err
}
