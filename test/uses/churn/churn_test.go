//go:build integration

package churn

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	// settle exceeds the time that interest or a message needs for the longest way.
	settle = 40 * time.Millisecond
	// recovery exceeds the time after which a closed connection between servers is back.
	recovery = 6 * time.Second
	steps    = 24
)

func TestGeneratedChurn(t *testing.T) {
	for _, seed := range simkit.Seeds(2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { run(t, seed) })
		})
	}
}

// world is the servers, the clients and the ledger of one seed.
type world struct {
	t       *testing.T
	random  *rand.Rand
	cluster *testcluster.Cluster
	sites   []*site // the hub first
	flows   []*flow
	groups  []*group
	guards  []*guard
	options []option // that this seed reloads: few, so that each changes several times
	ledger  *ledger
	began   time.Time
	history []string
}

func run(t *testing.T, seed uint64) {
	w := &world{
		t: t, random: simkit.Random(seed, 148), cluster: testcluster.Start(t, testcluster.Options{}), began: time.Now(),
	}
	w.ledger = newLedger(w.began)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("history of seed %d:\n%s", seed, strings.Join(w.history, "\n"))
		}
	})
	for range 4 {
		w.options = append(w.options, oneOf(w.random, options...), oneOf(w.random, subsystemOptions...))
	}
	w.startServers()
	w.addFlows()
	time.Sleep(settle)
	stop := w.startTraffic()
	for range steps {
		w.step()
		time.Sleep(time.Duration(w.random.IntN(12_000)) * time.Microsecond)
	}
	stop()
	time.Sleep(time.Second)
	w.expectSilence()
	w.ledger.check(t)
}

// expectSilence tries several times, because the servers also exchange heartbeats.
func (w *world) expectSilence() {
	var more int64
	for range 10 {
		before := w.messagesBetweenServers()
		time.Sleep(settle)
		more = w.messagesBetweenServers() - before
		if more == 0 {
			return
		}
	}
	w.t.Errorf("the servers still exchange %d messages in %v", more, settle)
}

func (w *world) step() {
	switch n := w.random.IntN(14); {
	case n < 4:
		w.replaceWorker(oneOf(w.random, w.groups...))
	case n < 5:
		w.addPassingWorker(oneOf(w.random, w.groups...))
	case n < 6:
		w.toggleDenial(oneOf(w.random, w.guards...))
	case n < 8:
		w.reloadRoutes(oneOf(w.random, w.sites...))
	default:
		w.reloadOption(oneOf(w.random, w.sites...), oneOf(w.random, w.options...))
	}
}

func (w *world) note(format string, args ...any) {
	w.history = append(w.history, fmt.Sprintf("%10v ", time.Since(w.began))+fmt.Sprintf(format, args...))
}

func oneOf[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }
