//go:build unix

package dependencies

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/poll"
)

// dependency is something that runs for one cell.
type dependency struct {
	// finding is its name in doctor and in the metric.
	finding string
	// config returns the part of a server's configuration that uses it.
	config func(*broker) string
	// stream says whether the work needs the stream ORDERS.
	stream bool
	// shared is set for a store that one server of a cluster opens for all, so that its streams have one replica.
	shared bool
	// work does one thing that needs it. It fails the test at a wrong answer, and returns an error if there is none.
	work func(*broker) error
	outages
	// load is given to the first cluster that starts. It may be nil.
	load *workload
	// release is the program of an earlier release that the servers run, or "".
	release string

	// The rest is nil if its event makes no sense.

	// addSecond gives it a second address, before the servers start. The outages concern only the first.
	addSecond func()
	// credentials are the files that the servers read.
	credentials *credentials
	// upgrade replaces it with a version that reads more. The marks are further files that change its behaviour.
	upgrade func(marks ...string)
	// verifyUpgraded fails the test if it runs under the manifest from before the upgrade.
	verifyUpgraded func(*broker) error
	// program is the file that the servers start.
	program string
	// double puts two instances behind its address, before the servers start.
	double func() []*listener
}

// outages are the ways in which a dependency fails.
type outages interface {
	// Refuse stops it.
	Refuse()
	// Drop makes it silent.
	Drop()
	// Restore ends Refuse or Drop.
	Restore()
	// Forget makes the open connections silent for good.
	Forget()
	// Accepted counts the attempts to reach it.
	Accepted() int
}

func isLate(t *testing.T, d *dependency, servers int) {
	d.Refuse()
	c := newCluster(t, d, servers)
	var exited []*broker
	for _, b := range c.brokers {
		b.launch()
		if b.becomesReady() {
			continue
		}
		if code := b.Wait(); code != 1 {
			t.Fatalf("exit code %d, want 1, after which systemd tries again:\n%s", code, b.Stderr())
		}
		exited = append(exited, b)
	}
	d.Restore()
	for _, b := range exited {
		b.start()
	}
	c.recovers()
}

func isSilentAtStart(t *testing.T, d *dependency, servers int) {
	d.Drop()
	c := newCluster(t, d, servers)
	for _, b := range c.brokers {
		b.timeout = time.Hour // so only the signal can end the wait
		before := d.Accepted()
		b.launch()
		poll.Until(t, func() error {
			if d.Accepted() == before && !strings.Contains(b.Stderr(), ready) {
				return errors.New("the server has neither connected nor started")
			}
			return nil
		})
		b.Signal(syscall.SIGTERM)
		if code := b.Wait(); code != 0 {
			t.Errorf("exit code %d after SIGTERM:\n%s", code, b.Stderr())
		}
	}
}

func restarts(t *testing.T, d *dependency, servers int) { failsAndReturns(t, d, servers, d.Refuse) }

func fallsSilent(t *testing.T, d *dependency, servers int) { failsAndReturns(t, d, servers, d.Drop) }

func failsAndReturns(t *testing.T, d *dependency, servers int, fail func()) {
	c := startCluster(t, d, servers)
	fail()
	c.reportsOutage()
	c.reloads()
	d.Restore()
	c.recovers()
}

func isForgotten(t *testing.T, d *dependency, servers int) {
	c := startCluster(t, d, servers)
	d.Forget()
	c.reloads()
	c.recovers()
}

func movesToSecondAddress(t *testing.T, d *dependency, servers int) {
	d.addSecond()
	c := startCluster(t, d, servers)
	d.Drop()
	c.recovers()
}

func isRenewed(t *testing.T, d *dependency, servers int) {
	c := startCluster(t, d, servers)
	reconnect := func() {
		d.Refuse()
		d.Restore()
	}
	d.credentials.cutOff()
	c.reloads()
	c.recovers()
	reconnect()
	c.recovers()

	d.credentials.renew()
	reconnect()
	c.recovers()
}

func isUpgraded(t *testing.T, d *dependency, servers int) {
	c := startCluster(t, d, servers)
	d.upgrade()
	for _, b := range c.brokers {
		c.eventually(func() error { return d.verifyUpgraded(b) })
	}
	c.recovers()
	c.reloads()
}

func isDoubled(t *testing.T, d *dependency, servers int) {
	const rounds = 10
	d.double()
	all := startCluster(t, d, servers)
	stranger := newCluster(t, d, 1)
	stranger.brokers[0].name = strangerName
	stranger.start()
	for range rounds {
		for _, b := range append(all.brokers, stranger.brokers...) {
			if err := d.work(b); err != nil {
				t.Fatalf("%s: %v\n%s", b.name, err, b.Stderr())
			}
		}
	}
}

// hasFrozenTwin freezes each of two instances in turn, so that it is once the instance with a server's driver.
func hasFrozenTwin(t *testing.T, d *dependency, servers int) {
	const inARow = 5
	instances := d.double()
	c := startCluster(t, d, servers)
	for _, frozen := range instances {
		frozen.signal(syscall.SIGSTOP)
		for _, b := range c.brokers {
			c.eventually(func() error {
				for i := range inARow {
					if err := d.work(b); err != nil {
						return fmt.Errorf("%s, after %d successes: %w", b.name, i, err)
					}
				}
				return nil
			})
		}
		c.recovers()
		frozen.signal(syscall.SIGCONT)
	}
}

// isDownAtStop stops the servers while their work fails. No step of the shutdown may run into its time limit.
func isDownAtStop(t *testing.T, d *dependency, servers int) {
	c := startCluster(t, d, servers)
	d.Refuse()
	c.reportsOutage()
	c.signal(syscall.SIGTERM)
	c.stopsInTime()
}
