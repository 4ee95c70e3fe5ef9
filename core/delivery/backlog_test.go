package delivery_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/transform"
)

func TestDeliverTransformOfATenantDelaysOnlyItsOwnSubscribers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		s := newServer(t, "s", sharing(streamImport("B", "orders.>", "orders.>"))...)
		slow := eachMessage(func(b *transform.Batch, m *transform.Message, answer *transform.Answer) {
			time.Sleep(time.Second)
			byBody(b, m, answer)
		})
		s.setStages(stageOn(transform.OnDeliver, "A", "orders.secret", tenants{slow, s, "A"}))
		tenant, other := s.connect("A").subscribe("orders.> 1"), s.connect("B").subscribe("orders.> 1")
		publisher := s.connect("B")

		took := timeOf(func() { publisher.send("orders.open 1", "orders.secret 2", "orders.open 3") })
		expectEqual(t, "the publisher's wait", took, 0)
		other.expect("1 orders.open 1", "1 orders.secret 2", "1 orders.open 3")
		tenant.expect("1 orders.open 1")

		s.setStages() // later messages must still not overtake the backlog
		publisher.send("orders.secret 4")
		tenant.expect()
		elapse(time.Second)
		tenant.expect("1 orders.secret masked", "1 orders.open 3", "1 orders.secret 4")
	})
}

func TestJobsInTheBacklogOfATenantGoToTheWorkersThatRemain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, _ *network) {
		s := newServer(t, "s", sharing(streamImport("B", "orders.>", "orders.>"))...)
		slow := eachMessage(func(b *transform.Batch, m *transform.Message, answer *transform.Answer) {
			time.Sleep(time.Second)
			byBody(b, m, answer)
		})
		s.setStages(stageOn(transform.OnDeliver, "A", "orders.secret", tenants{slow, s, "A"}))
		leaving := s.connect("A").subscribe("orders.> workers 1")
		s.connect("B").send("orders.secret 1", "orders.secret 2", "orders.secret 3")
		elapse(time.Second / 2)
		staying := s.connect("A").subscribe("orders.> workers 1")
		elapse(time.Second)
		leaving.expect("1 orders.secret masked")

		leaving.unsubscribe("1") // the second job is in the transform, and the third in the backlog
		elapse(2 * time.Second)
		staying.expect("1 orders.secret masked", "1 orders.secret masked")
	})
}
