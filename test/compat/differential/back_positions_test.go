package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The tests in this file go back with consumers and sources that have work waiting.

func TestBackKeepsMessagesThatWaitForTheirKey(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, _ := m.tenants("shop")
	const keyed = `,"metadata":{"trellis.order_by":"subject"}`
	shop.stream("A", `,"retention":"workqueue"`)
	shop.consumer("A", "keyed", keyed+`,"max_deliver":1`)
	for _, subject := range []string{"a.a", "a.a", "a.b", "a.a"} {
		shop.send(subject, "")
	}
	shop.fetch("A", "keyed", leave, ack)
	migrate(t, "back --ignore keyed", m.as("shop"), 1, "nothing was changed", "would never deliver", "max_deliver")

	shop.consumer("A", "keyed", keyed+`,"max_deliver":2`)
	migrate(t, "back --ignore keyed", m.as("shop"), 0)
	returned := tenantOf(t, m.restartReference(), "shop")
	returned.consumer("A", "keyed", fmt.Sprintf(`,"ack_policy":"explicit","ack_wait":%d`, time.Second))
	returned.fetch("A", "keyed", ack, ack, ack)
	returned.await("STREAM.INFO.A", "", func(info any) bool { return number(info, "state", "messages") == 0 })
}

func TestBackKeepsTheTimeAtWhichANakedMessageIsDue(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	nakFor := func(delay time.Duration) string { return fmt.Sprintf(`-NAK {"delay":%d}`, delay) }
	shop.stream("A", "")
	shop.publish("a", 2)
	shop.consumer("A", "soon", "")
	shop.fetch("A", "soon", ack, nakFor(3*time.Second))
	shop.consumer("A", "now", "")
	shop.fetch("A", "now", ack, nak)
	shop.consumer("A", "tomorrow", fmt.Sprintf(`,"ack_policy":"explicit","ack_wait":%d`, 2*time.Second))
	shop.fetch("A", "tomorrow", nakFor(24*time.Hour), ack)
	migrate(t, "back", m.as("shop"), 0)
	returned.requireNext("A", "now", 2)
	returned.requireNext("A", "soon", 2) // by now, the ack wait of the third consumer is over
	returned.send("a.a", "")
	returned.requireNext("A", "tomorrow", 3)
}

func TestBackRefusesAWaitingSourceWhoseBacklogWouldBeSkipped(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.stream("UP", "")
	shop.send("up.a", "older")
	shop.stream("FULL", "")
	shop.publish("full", 3)
	shop.api("STREAM.MSG.DELETE.FULL", `{"seq":1}`)
	const update = `{"name":"FULL","subjects":["full.>"],"sources":[{"name":"UP"}],"discard":"new","max_msgs":%d}`
	shop.api("STREAM.UPDATE.FULL", update, 2)
	shop.await("STREAM.INFO.FULL", "", func(info any) bool { return field(list(info, "sources")[0], "error") != nil })
	migrate(t, "back", m.as("shop"), 1, "nothing was changed", `would skip messages of its source "UP"`)

	shop.api("STREAM.UPDATE.FULL", update, 3)
	shop.awaitLast("FULL", 4)
	migrate(t, "back", m.as("shop"), 0)
	returned.api("STREAM.MSG.GET.FULL", `{"last_by_subj":"up.a"}`)
}

func TestBackRefusesAStreamThatStoresTheCommandsAdvisories(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.api("STREAM.CREATE.AUDIT", `{"name":"AUDIT","subjects":["$JS.EVENT.ADVISORY.>"]}`)
	shop.stream("A", "")
	migrate(t, "back --dry-run", m.as("shop"), 1, `"AUDIT": its subject "$JS.EVENT.ADVISORY.>" takes messages that`)

	shop.api("STREAM.UPDATE.AUDIT", `{"name":"AUDIT","subjects":["$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.>"]}`)
	migrate(t, "back", m.as("shop"), 0)
	returned.api("STREAM.MSG.GET.AUDIT", `{"last_by_subj":"$JS.EVENT.ADVISORY.STREAM.CREATED.A"}`)
}

func TestBackRefusesAWaitingSourceOfAnInterestStream(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.stream("UP", `,"retention":"interest"`)
	shop.consumer("UP", "reader", "")
	shop.publish("up", 2)
	const config = `{"name":"FULL","sources":[{"name":"UP"}],"discard":"new","max_msgs":%d}`
	shop.api("STREAM.CREATE.FULL", config, 1)
	shop.awaitLast("FULL", 1)
	shop.await("STREAM.INFO.FULL", "", func(info any) bool { return field(list(info, "sources")[0], "error") != nil })
	shop.fetch("UP", "reader", ack, ack)
	migrate(t, "back --dry-run", m.as("shop"), 1, `"FULL": it refuses the next message of "UP"`, "make room")

	shop.api("STREAM.UPDATE.FULL", config, 2)
	shop.awaitLast("FULL", 2)
	shop.await("STREAM.INFO.UP", "", func(info any) bool { return number(info, "state", "messages") == 0 })
	migrate(t, "back", m.as("shop"), 0)
	returned.requireState("FULL", 2, 2)
}

func TestBackComparesHowManyMessagesAConsumerHasPending(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.stream("A", "")
	shop.publish("a", 3)
	shop.consumer("A", "latest", `,"deliver_policy":"last_per_subject","filter_subject":"a.>"`)
	shop.fetch("A", "latest", ack, ack, ack)
	shop.send("a.a", "") // of these two, nats-server counts only one for that consumer, but delivers both
	shop.send("a.a", "")
	shop.consumer("A", "reader", "")
	lacking := startRelay(t, m.new, strings.NewReplacer(`"num_pending":5`, `"num_pending":4`).Replace)
	migrate(t, "back --timeout 1s", []string{"--from", m.old.URL("shop:p"), "--to", lacking}, 1,
		`consumer "reader" has 4 messages pending, not 5`)

	migrate(t, "back", m.as("shop"), 0)
	returned.requireNext("A", "latest", 4, 5)
}

func TestBackRefusesJobsThatTheirConsumerHasSkipped(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.stream("WORK", `,"retention":"workqueue"`)
	shop.consumer("WORK", "worker", "")
	shop.publish("work", 3)
	shop.api("CONSUMER.RESET.WORK.worker", `{"seq":3}`)
	migrate(t, "back", m.as("shop"), 1, "nothing was changed", `"worker" has skipped 2 messages from sequence 1 on`)

	shop.api("CONSUMER.RESET.WORK.worker", `{"seq":1}`)
	migrate(t, "back", m.as("shop"), 0)
	returned.requireNext("WORK", "worker", 1, 2, 3)
}
