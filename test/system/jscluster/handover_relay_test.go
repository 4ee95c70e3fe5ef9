//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// acknowledgeNext returns a call for repeatCall that takes one delivery, and acknowledges it without a reply subject.
func acknowledgeNext(jobs *nats.Subscription) func(int) error {
	return func(int) error {
		m, err := jobs.NextMsg(testcluster.Patience)
		if err != nil {
			return err
		}
		return m.Ack()
	}
}

// A server of a release before 0.6 holds no acknowledgements, and neither does one with no_fast_producer_stall. It
// sends them only to the old leader until it has the successor's subscriptions.
func TestAStepDownLosesNoAcknowledgementFromAServerThatDoesNotHoldThem(t *testing.T) {
	const deliveries = 400
	for _, latency := range []time.Duration{0, 20 * time.Millisecond, 150 * time.Millisecond} {
		t.Run(fmt.Sprint(latency, " from the successor"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := reserveCluster(t, 3)
				leader, successor, third := c.Servers[0], c.Servers[1], c.Servers[2]
				third.Settings.Config += "\nno_fast_producer_stall: true"
				c.start()
				app, worker := connect(t, leader, "app"), connect(t, third, "app")
				app.create("S", 3, `,"storage":"memory"`)
				app.lead("S", leader.Name)
				app.publish("S", 1, deliveries)
				jobs := worker.subscribe(nats.NewInbox())
				config := fmt.Sprintf(`,"ack_wait":%d,"deliver_subject":%q`, time.Hour, jobs.Subject)
				worker.createDurable("PUSH", config)
				work := acknowledgeNext(jobs)

				c.Link(successor, third).SetLatency(latency)
				stopWorker := repeatCall(t, work)
				app.lead("S", successor.Name)
				time.Sleep(2 * latency)
				for n := stopWorker(); n < deliveries; n++ {
					check(t, work(n))
				}
				app.awaitAllAcknowledged("PUSH")
			})
		})
	}
}
