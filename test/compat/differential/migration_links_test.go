package differential

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
)

// The tests in this file move streams that copy each other or republish into each other.

// awaitMessages waits until a stream has a number of messages and a last sequence.
func (a tenant) awaitMessages(stream string, messages, last uint64) {
	a.Helper()
	a.await("STREAM.INFO."+stream, "", func(info any) bool {
		return number(info, "state", "messages") == messages && number(info, "state", "last_seq") == last
	})
}

// requirePayloads fetches and acknowledges messages, which must have some payloads.
func (a tenant) requirePayloads(stream, consumer string, payloads ...string) {
	a.Helper()
	for _, want := range payloads {
		m, err := a.nc.Request(apiPrefix+"CONSUMER.MSG.NEXT."+stream+"."+consumer, []byte("1"), server.Patience)
		a.must(err)
		if string(m.Data) != want {
			a.Fatalf("consumer %s delivers %q, want %q", consumer, m.Data, want)
		}
		_, err = a.nc.Request(m.Reply, []byte(ack), server.Patience)
		a.must(err)
	}
}

func (a tenant) sendAll(subject, payloads string) {
	a.Helper()
	for payload := range strings.FieldsSeq(payloads) {
		a.send(subject, payload)
	}
}

func TestAFullFollowerGetsTheRestAfterTheMove(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, moved := m.tenants("shop")
		shop.stream("U", "")
		shop.sendAll("u.a", "1 2 3 4 5 6 7")
		shop.stream("W", `,"retention":"workqueue","max_msgs":5,"discard":"new","sources":[{"name":"U"}]`)
		shop.consumer("W", "worker", "")
		shop.awaitLast("W", 5)
		migrate(t, "cutover --yes", m.as("shop"), 0)
		moved.send("u.a", "8")
		moved.requirePayloads("W", "worker", "1", "2", "3", "4", "5", "6", "7", "8")
	})
}

func TestCutoverRefusesASourceWhosePositionCannotBeKnown(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	shop.stream("U", "")
	shop.sendAll("u.a", "1 2")
	shop.send("u.a", strings.Repeat("3", 2000))
	const settings = `{"name":"W","retention":"workqueue","max_msg_size":%d,"sources":[{"name":"U"}]}`
	shop.api("STREAM.CREATE.W", settings, 1000)
	shop.consumer("W", "worker", "")
	shop.requirePayloads("W", "worker", "1", "2")
	shop.awaitMessages("W", 0, 2)
	output := migrate(t, "cutover --yes", m.as("shop"), 1, `stream "W"`, `its position in the source "U" is unknown`)
	if strings.Contains(output, "Closing the old side") {
		t.Errorf("it has closed the old side first:\n%s", output)
	}

	shop.api("STREAM.UPDATE.W", settings, -1)
	shop.awaitLast("W", 3)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.send("u.a", "4")
	moved.requirePayloads("W", "worker", strings.Repeat("3", 2000), "4")
}

// linkedAccounts lets SHOP copy the streams of BANK, whose API it imports in full or only for consumers.
func linkedAccounts(t *testing.T, exported string) move {
	config := fmt.Sprintf(`jetstream { store_dir: store }
accounts {
  BANK {
    jetstream: enabled, users: [{user: bank, password: p}]
    exports: [{service: "$JS.API.%[1]s", response_type: stream}, {stream: "copies.>"}, {service: "$JS.FC.>"}]
  }
  SHOP {
    jetstream: enabled, users: [{user: shop, password: p}]
    imports: [
      {service: {account: BANK, subject: "$JS.API.%[1]s"}, to: "BANK.API.%[1]s"}
      {stream: {account: BANK, subject: "copies.>"}}, {service: {account: BANK, subject: "$JS.FC.>"}}
    ]
  }
}`, exported)
	return move{
		T:   t,
		old: server.Start(t, server.Options{Program: referenceBinary, Config: config}),
		new: server.Start(t, server.Options{Config: config}),
	}
}

const fromBank = `,"retention":"workqueue","sources":[{"name":"U","external":{"api":"BANK.API","deliver":"copies"}}]`

func TestFinishedJobsFromAnotherAccountDoNotRunAgain(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ exported, retention string }{
		{">", "limits"}, {"CONSUMER.>", "limits"}, {"CONSUMER.>", "interest"}, {">", "workqueue"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			m := linkedAccounts(t, c.exported)
			if c.retention != "limits" && m.minor() < 14 {
				t.Skip("the old side has no durable sources")
			}
			shop, movedShop := m.tenants("shop")
			bank, movedBank := m.tenants("bank")
			bank.stream("U", fmt.Sprintf(`,"retention":%q`, c.retention))
			shop.stream("W", fromBank)
			shop.consumer("W", "worker", "")
			if c.retention != "limits" {
				bank.await("CONSUMER.NAMES.U", "", func(names any) bool { return number(names, "total") == 1 })
				migrate(t, "cutover --yes", m.as("shop"), 1, `stream "W": its upstream "U" does not move`)
				migrate(t, "cutover --yes", m.as("bank"), 1, `stream "U": stream "W" of account "SHOP", through`)
			}
			bank.sendAll("u.a", "1 2 3")
			shop.requirePayloads("W", "worker", "1", "2", "3")
			shop.awaitMessages("W", 0, 3)
			migrate(t, "cutover --yes", m.as("shop", "bank"), 0)
			movedBank.send("u.a", "4")
			movedShop.requirePayloads("W", "worker", "4")
			if c.retention != "limits" {
				movedBank.awaitMessages("U", 0, 4)
			}
		})
	}
}

func TestADrainedFollowerMovesBeforeItsUpstream(t *testing.T) {
	t.Parallel()
	m := linkedAccounts(t, "CONSUMER.>")
	shop, movedShop := m.tenants("shop")
	bank, movedBank := m.tenants("bank")
	bank.stream("U", "")
	bank.sendAll("u.a", "1 2 3")
	shop.stream("W", fromBank)
	shop.consumer("W", "worker", "")
	shop.requirePayloads("W", "worker", "1", "2", "3")
	shop.awaitMessages("W", 0, 3)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	bank.send("u.a", "4")
	migrate(t, "cutover --yes", m.as("bank"), 0)
	movedBank.send("u.a", "5")
	movedShop.requirePayloads("W", "worker", "4", "5")
}

func TestCutoverLosesNothingThatIsRepublished(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, moved := m.tenants("shop")
		shop.stream("ARCHIVE", "")
		shop.stream("AUDIT", `,"republish":{"src":"audit.*","dest":"archive.{{wildcard(1)}}"}`)
		shop.stream("ORDERS", `,"republish":{"src":"orders.>","dest":"audit.>"}`)
		var answered atomic.Uint64
		acks, err := shop.nc.Subscribe(nats.NewInbox(), func(*nats.Msg) { answered.Add(1) })
		shop.must(err)
		cutover := startMigration(t, "cutover --yes", m.as("shop"))
		var sent uint64
		eventually(t, func() error {
			for ; sent < answered.Load()+50; sent++ {
				shop.must(shop.nc.PublishRequest("orders.a", acks.Subject, nil))
			}
			return cutover.prints("The new side is open")
		})
		orders := number(moved.api("STREAM.INFO.ORDERS", ""), "state", "last_seq")
		moved.requireState("AUDIT", orders, orders)
		moved.requireState("ARCHIVE", orders, orders)
	})
}

func TestPlanRefusesToPartStreamsThatFeedEachOther(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, _ := m.tenants("shop")
	shop.stream("AUDIT", "")
	shop.stream("ORDERS", `,"republish":{"src":"orders.>","dest":"audit.>"}`)
	shop.stream("JOBS", `,"retention":"workqueue"`)
	shop.stream("COPY", `,"sources":[{"name":"JOBS"}]`)
	for excluded, problem := range map[string]string{
		"AUDIT":  `stream "ORDERS": it republishes into stream "AUDIT", which stays`,
		"ORDERS": `stream "AUDIT": stream "ORDERS" republishes into it`,
		"JOBS":   `stream "COPY": its upstream "JOBS" does not move`,
		"COPY":   `stream "JOBS": stream "COPY" copies it and does not move`,
	} {
		migrate(t, "cutover --yes --exclude "+excluded, m.as("shop"), 1, problem, "nothing was changed")
	}
	shop.api("STREAM.UPDATE.AUDIT",
		`{"name":"AUDIT","subjects":["audit.>"],"republish":{"src":"audit.back","dest":"orders.again"}}`)
	migrate(t, "cutover --yes", m.as("shop"), 1, "republish into each other", "nothing was changed")
}

func TestAMessageThatASourceHasDroppedAsADuplicateStaysDropped(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	shop.stream("U", "")
	shop.stream("V", "")
	shop.stream("W", fmt.Sprint(`,"sources":[{"name":"U"},{"name":"V"}],"duplicate_window":`, int64(time.Hour)))
	shop.send("u.a", "first")
	shop.awaitLast("W", 1)
	shop.send("v.a", "pay", "Nats-Msg-Id", "1")
	shop.awaitLast("W", 2)
	shop.send("u.a", "pay", "Nats-Msg-Id", "1")
	migrate(t, "sync --once", m.as("shop"), 0)
	shop.api("STREAM.UPDATE.W", `{"name":"W","subjects":["w.>"],"sources":[{"name":"U"},{"name":"V"}],`+
		`"duplicate_window":%d}`, 100*time.Millisecond) // so that the new side does not know the ID
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.send("u.a", "next")
	moved.consumer("W", "reader", "")
	moved.requirePayloads("W", "reader", "first", "pay", "next")
}

func TestCutoverRefusesToLeaveARepublisherOfAnotherAccountBehind(t *testing.T) {
	t.Parallel()
	m := linkedAccounts(t, ">")
	shop, _ := m.tenants("shop")
	bank, _ := m.tenants("bank")
	bank.stream("A", `,"republish":{"src":"a.>","dest":"copies.>"}`)
	shop.stream("COPIES", "")
	migrate(t, "cutover --yes --exclude A", m.as("shop", "bank"), 1, `stream "A" republishes into it`)
	bank.send("a.a", "")
	shop.awaitLast("COPIES", 1)
	migrate(t, "cutover --yes", m.as("shop"), 1, `a stream "A" has republished, and no given account`, "before closing")
	migrate(t, "cutover --yes", m.as("shop", "bank"), 0)
}

func TestARepublisherIsNotToldByItsNameOrSubjectAlone(t *testing.T) {
	t.Parallel()
	m := linkedAccounts(t, ">")
	shop, _ := m.tenants("shop")
	bank, _ := m.tenants("bank")
	bank.stream("A", `,"republish":{"src":"a.>","dest":"copies.>"}`)
	shop.stream("RENAMED", "")
	migrate(t, "cutover --yes --exclude A", m.as("shop", "bank"), 1, "an import may bring its messages here")
	shop.api("STREAM.CREATE.A", `{"name":"A","subjects":["copies.>"]}`)
	bank.send("a.a", "")
	shop.awaitLast("A", 1)
	migrate(t, "cutover --yes", m.as("shop"), 1, `a stream "A" has republished, and no given account`)
	migrate(t, "cutover --yes --ignore A", m.as("shop"), 0)
}

func TestCutoverRefusesAFullSourceThatMayHaveDroppedADuplicate(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	const settings = `{"name":"W","subjects":["w.>"],"sources":[{"name":"U"}],"discard":"new","max_msgs":%d,` +
		`"duplicate_window":%d}`
	shop.stream("U", "")
	shop.api("STREAM.CREATE.W", settings, 2, time.Hour)
	shop.send("w.a", "pay", "Nats-Msg-Id", "1")
	shop.send("u.a", "first")
	shop.awaitLast("W", 2)
	shop.send("u.a", "pay", "Nats-Msg-Id", "1")
	shop.send("u.a", "waiting")
	migrate(t, "cutover --yes", m.as("shop"), 1, `stream "W"`, "as a duplicate", "before opening")

	shop.api("STREAM.UPDATE.W", settings, 10, time.Hour)
	shop.awaitLast("W", 3)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.send("u.a", "next")
	moved.consumer("W", "reader", "")
	moved.requirePayloads("W", "reader", "pay", "first", "waiting", "next")
}

func TestADuplicateFromAnUpstreamThatStaysIsNotStoredLater(t *testing.T) {
	t.Parallel()
	m := linkedAccounts(t, "CONSUMER.>")
	shop, movedShop := m.tenants("shop")
	bank, movedBank := m.tenants("bank")
	const settings = `{"name":"W","subjects":["w.>"],"duplicate_window":%d,` +
		`"sources":[{"name":"U","external":{"api":"BANK.API","deliver":"copies"}}]}`
	bank.stream("U", "")
	shop.api("STREAM.CREATE.W", settings, time.Hour)
	shop.send("w.a", "pay", "Nats-Msg-Id", "1")
	bank.send("u.a", "first")
	shop.awaitLast("W", 2)
	bank.send("u.a", "pay", "Nats-Msg-Id", "1")
	migrate(t, "cutover --yes", m.as("shop"), 0)
	movedShop.api("STREAM.UPDATE.W", settings, 100*time.Millisecond)
	eventually(t, func() error { // the ID is forgotten when a message with it is stored
		movedShop.send("w.a", "again", "Nats-Msg-Id", "1")
		if number(movedShop.api("STREAM.INFO.W", ""), "state", "last_seq") < 3 {
			return errors.New("the ID is still known")
		}
		return nil
	})
	migrate(t, "cutover --yes", m.as("bank"), 0)
	movedBank.send("u.a", "next")
	movedShop.consumer("W", "reader", "")
	movedShop.requirePayloads("W", "reader", "pay", "first", "again", "next")
}

func TestCutoverRefusesADrainedQueueThatAnotherAccountMayFeed(t *testing.T) {
	t.Parallel()
	m := linkedAccounts(t, ">")
	shop, movedShop := m.tenants("shop")
	bank, movedBank := m.tenants("bank")
	bank.stream("A", `,"republish":{"src":"a.>","dest":"copies.>"}`)
	shop.stream("COPIES", `,"retention":"workqueue"`)
	shop.consumer("COPIES", "worker", "")
	bank.send("a.a", "1")
	shop.requirePayloads("COPIES", "worker", "1")
	shop.awaitMessages("COPIES", 0, 1)
	migrate(t, "cutover --yes", m.as("shop"), 1,
		`stream "COPIES": a stream of the account "BANK"`, "nothing was changed")
	if text := migrate(t, "plan --ignore COPIES", m.as("shop"), 0); strings.Contains(text, "Cannot move") {
		t.Errorf("--ignore has no effect:\n%s", text)
	}
	migrate(t, "cutover --yes", m.as("shop", "bank"), 0)
	movedBank.send("a.a", "2")
	movedShop.requirePayloads("COPIES", "worker", "2")
}

func TestCutoverOfADrainedQueueSaysWhatItCouldNotVerify(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, _ := m.tenants("shop")
	shop.stream("JOBS", `,"retention":"workqueue"`)
	shop.consumer("JOBS", "worker", "")
	shop.send("jobs.a", "1")
	shop.requirePayloads("JOBS", "worker", "1")
	migrate(t, "cutover --yes", m.as("shop"), 0, "Not verified: that no stream of another account", `["JOBS"]`)
	migrate(t, "rollback", m.as("shop"), 0)
	if text := migrate(t, "cutover --yes", m.as("sys", "shop"), 0); strings.Contains(text, "Not verified") {
		t.Errorf("the system account has seen all streams, but:\n%s", text)
	}
}
