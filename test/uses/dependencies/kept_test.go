//go:build unix

package dependencies

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// These tests run the events of stores under a workload, and count what the stores have kept.

const pauseEvent = "pauses for all servers"

func pausesFor(pause time.Duration) func(*testing.T, *dependency, int) {
	return func(t *testing.T, d *dependency, servers int) {
		c := newCluster(t, d, servers)
		for _, b := range c.brokers {
			b.timeout = 30 * time.Second // the default
		}
		c.start()
		d.Drop()
		rounds := maxRounds - d.load.rounds
		for range rounds {
			time.Sleep(pause / time.Duration(rounds))
			d.load.round()
		}
		d.Restore()
		c.recovers()
	}
}

// eventsUnderLoad returns the events in which servers run, and so can be given work.
func eventsUnderLoad() map[string]func(*testing.T, *dependency, int) {
	all := maps.Clone(events)
	delete(all, "late")
	delete(all, "silent at start")
	all["down at stop"] = func(t *testing.T, d *dependency, servers int) { // a plain publish may use up the time limits
		c := startCluster(t, d, servers)
		d.Refuse()
		d.load.awaitSent() // a device sends again what the signal has overtaken, so chance would decide what is kept
		c.signal(syscall.SIGTERM)
		time.Sleep(beyondSilence)
		d.Restore()
		c.restart()
	}
	for _, seconds := range []time.Duration{3, 8, 20} {
		all[fmt.Sprint(pauseEvent, " for ", seconds*time.Second)] = pausesFor(seconds * time.Second)
	}
	return all
}

// loadedOutages gives the servers work as soon as an outage has begun.
type loadedOutages struct {
	outages
	load *workload
}

func (o loadedOutages) Refuse() {
	o.outages.Refuse()
	o.load.roundOnEachServer()
}

func (o loadedOutages) Drop() {
	o.outages.Drop()
	o.load.roundOnEachServer()
}

func (o loadedOutages) Forget() {
	o.outages.Forget()
	o.load.roundOnEachServer()
	o.load.timeResumption()
}

func (o loadedOutages) Restore() {
	o.outages.Restore()
	o.load.timeResumption()
}

// loadedCell is a cell of the matrix with a workload.
type loadedCell struct {
	kind    kind
	event   string
	servers int
}

// mustKeepAll reports whether the event is a pause of a database, all of which end within the store's timeout.
func (c loadedCell) mustKeepAll() bool {
	return strings.HasPrefix(c.event, pauseEvent) && c.kind.isDatabase()
}

func (k kind) isDatabase() bool { return k.never["doubled"] == twoWriters }

// measure runs the cell with the program of a release, or with this build if that is "".
func (c loadedCell) measure(t *testing.T, release string) outcome {
	d := c.kind.start(t)
	d.release = release
	d.load = new(workload)
	if network, isRelayed := d.outages.(*relay.Faulty); isRelayed && c.kind.name == "remote store" {
		network.DiscardAbandoned() // so that every program loses the same writes that were under way
	}
	if plugins, isProcess := d.outages.(*processes); isProcess && c.event == "restarts" {
		// Every program draws the delay before a restart at random, from a range that is wider than sameTime.
		// cluster.recovers still limits the whole time.
		d.load.storeStarted = plugins.lastStart
	}
	d.outages = loadedOutages{d.outages, d.load}
	upgrade := d.upgrade
	d.upgrade = func(marks ...string) {
		upgrade(marks...)
		d.load.roundOnEachServer()
	}
	eventsUnderLoad()[c.event](t, d, c.servers)
	if d.load.rounds == 0 { // the event is a lasting state, and no outage
		d.load.roundOnEachServer()
	}
	limit := attempt
	if c.mustKeepAll() {
		limit = recoveryLimit / 2
	}
	dropped := d.load.dropped(limit)
	if c.mustKeepAll() && release == "" && len(dropped) > 0 {
		t.Errorf("the pause has cost work: %v", dropped)
	}
	return outcome{dropped, d.load.resumption()}
}

func (c loadedCell) run(t *testing.T) {
	t.Parallel()
	isWorse := byMedians
	if c.servers > 1 && !c.kind.isDatabase() {
		// The replicas stop, and elect a leader when they resume. Only the old leader's log has all unconfirmed work,
		// so that work is kept only if the old leader is back in time for the election, which depends on the load.
		isWorse = byAllRuns
	}
	compareWithReleases(t, recoveryLimit, isWorse, c.measure)
}

func TestWorkIsKeptOnOneServer(t *testing.T) { runUnderLoad(t, 1) }

func TestWorkIsKeptOnThreeServers(t *testing.T) { runUnderLoad(t, 3) }

func runUnderLoad(t *testing.T, servers int) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	inPlugin := kind{
		name: "postgres plugin store", start: postgresStoreInAPlugin,
		never: map[string]string{"upgraded": noManifest, "doubled": twoWriters},
	}
	for _, k := range append(slices.Clone(kinds), inPlugin) {
		for event := range eventsUnderLoad() {
			if strings.HasSuffix(k.name, " store") && !k.isExempt(event) {
				t.Run(k.name+"/"+event, loadedCell{k, event, servers}.run)
			}
		}
	}
}
