package differential

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// restartNew restarts the new side, and returns a connection to SHOP there.
func (m *move) restartNew() tenant {
	m.new.Stop()
	m.new = server.Start(m.T, server.Options{Args: []string{"-c", "server.conf"}, Dir: m.new.Path("")})
	return tenantOf(m.T, m.new, "shop")
}

func TestMessagesThatWereGivenUpSurviveAMoveAndARestart(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, _ := m.tenants("shop")
		for stream, replies := range map[string][]string{"ONCE": {nak, ack, ack}, "TWICE": {nak, nak, ack, ack}} {
			shop.stream(stream, `,"retention":"interest"`)
			shop.consumer(stream, "worker", fmt.Sprint(`,"max_deliver":`, len(replies)-2))
			if stream == "TWICE" {
				shop.consumer(stream, "slow", "")
			}
			shop.publish(prefix(stream), 3)
			shop.fetch(stream, "worker", replies...)
		}
		shop.fetch("TWICE", "slow", ack)
		migrate(t, "cutover --yes", m.as("shop"), 0)
		moved := m.restartNew()
		moved.awaitMessages("ONCE", 1, 3)
		moved.requireState("TWICE", 3, 3)
		moved.requireNext("TWICE", "slow", 2, 3)
		moved.awaitMessages("TWICE", 1, 3)
		moved.send("twice.a", "")
		moved.requireNext("TWICE", "worker", 4)
	})
}

func TestARedeliveryDoesNotPinTheBacklogOfASlowerConsumer(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	shop.stream("I", `,"retention":"interest"`)
	shop.consumer("I", "fast", "")
	shop.consumer("I", "slow", "")
	shop.publish("i", 3)
	shop.fetch("I", "fast", ack, ack, nak, leave)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.requireNext("I", "fast", 3)
	moved.requireNext("I", "slow", 1, 2, 3)
	moved.awaitMessages("I", 0, 3)
}

func TestCutoverRefusesToGuessWhichMessagesWereGivenUp(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	shop.stream("I", `,"retention":"interest"`)
	shop.consumer("I", "fast", `,"max_deliver":2`)
	shop.consumer("I", "slow", "")
	shop.publish("i", 3)
	shop.fetch("I", "fast", ack, nak, nak, ack)
	output := migrate(t, "cutover --yes", m.as("shop"), 1, `stream "I"`, `"fast"`, "finish all messages up to 3")
	if strings.Contains(output, "Closing the old side") {
		t.Errorf("it has closed the old side first:\n%s", output)
	}
	shop.requireNext("I", "slow", 1, 2, 3)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.requireState("I", 1, 3)
}

func TestAnInactiveThresholdWaitsOnTheOldSideForARollback(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, moved := m.tenants("shop")
		shop.stream("I", `,"retention":"interest"`)
		shop.consumer("I", "c", fmt.Sprint(`,"inactive_threshold":`, int64(time.Hour)))
		shop.publish("i", 3)
		threshold := func(a tenant) time.Duration {
			return time.Duration(number(a.api("CONSUMER.INFO.I.c", ""), "config", "inactive_threshold"))
		}
		migrate(t, "cutover --yes", m.as("shop"), 0)
		if threshold(shop) < 365*24*time.Hour || threshold(moved) != time.Hour {
			t.Errorf("the threshold is %v on the old side, and %v on the new one", threshold(shop), threshold(moved))
		}
		migrate(t, "rollback", m.as("shop"), 0)
		if threshold(shop) != time.Hour {
			t.Errorf("after the rollback, the threshold is %v", threshold(shop))
		}
		shop.requireNext("I", "c", 1)

		migrate(t, "cutover --yes", m.as("shop"), 0)
		shop.api("CONSUMER.DELETE.I.c", "") // as a threshold does that cannot be lifted
		shop.awaitMessages("I", 0, 3)
		migrate(t, "rollback", m.as("shop"), 0, `stream "I" has 2 more messages on the new side`)
		migrate(t, "cutover --yes", m.as("shop"), 1, "the new side has messages from before a rollback")
	})
}

func TestLastPerSubjectKeepsItsSelection(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, _ := m.tenants("shop")
		shop.stream("S", "")
		shop.send("s.a", "")
		shop.sendAll("s.b", "2 3 4 5")
		shop.sendAll("s.c", "6 7")
		for _, name := range []string{"unread", "begun", "busy"} {
			shop.consumer("S", name, `,"deliver_policy":"last_per_subject","filter_subject":"s.>"`)
		}
		shop.sendAll("s.b", "8 9")
		shop.fetch("S", "begun", ack)
		shop.fetch("S", "busy", leave, leave)
		migrate(t, "cutover --yes", m.as("shop"), 0)
		moved := m.restartNew()
		moved.requireNext("S", "unread", 1, 5, 7, 8, 9)
		moved.requireNext("S", "begun", 5, 7, 8, 9)
		moved.requireNext("S", "busy", 1, 5, 7, 8, 9)
	})
}

func TestCutoverRefusesALastPerSubjectConsumerWhoseSelectionIsUnknown(t *testing.T) {
	t.Parallel()
	const lastPerSubject = `,"deliver_policy":"last_per_subject","filter_subject":"s.>"`
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	shop.stream("S", "")
	for _, subject := range []string{"s.b", "s.a", "s.a", "s.c", "s.d"} {
		shop.send(subject, "")
	}
	shop.api("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S"}}`)
	shop.awaitLast("M", 5)
	shop.consumer("M", "onmirror", lastPerSubject)
	shop.consumer("S", "reader", lastPerSubject)
	shop.api("STREAM.MSG.DELETE.S", `{"seq":3}`)
	migrate(t, "plan", m.as("shop"), 0, `stream "S": a cutover would refuse it now`)
	text := migrate(t, "cutover --yes", m.as("shop"), 1,
		`consumer "reader" has selected message 2`, `consumer "onmirror" has selected message 2`)
	if strings.Contains(text, "Closing the old side") {
		t.Errorf("it has closed the old side first:\n%s", text)
	}
	shop.requireNext("S", "reader", 1)
	eventually(t, func() error { // nats-server leaves the request unanswered that meets the deleted message
		m, err := shop.nc.Request(apiPrefix+"CONSUMER.MSG.NEXT.S.reader", []byte(`{"no_wait":true}`), time.Second)
		if err != nil || m.Reply == "" {
			return fmt.Errorf("no message: %v", err)
		}
		_, err = shop.nc.Request(m.Reply, []byte(ack), server.Patience)
		return err
	})
	migrate(t, "cutover --yes --ignore onmirror", m.as("shop"), 0, "Not verified: what --ignore has confirmed")
	moved.requireNext("S", "reader", 5)
}

func TestAConsumerWithAFutureStartTimeKeepsItsMessages(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, moved := m.tenants("shop")
		shop.stream("I", `,"retention":"interest"`)
		shop.consumer("I", "early", fmt.Sprintf(`,"deliver_policy":"by_start_time","opt_start_time":%q`, distantFuture))
		shop.publish("i", 2)
		migrate(t, "cutover --yes", m.as("shop"), 0)
		moved.requireNext("I", "early", 1, 2)
	})
}

func TestAnInactiveThresholdWaitsForTheClientsToMove(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, _ := m.tenants("shop")
	shop.stream("I", `,"retention":"interest"`)
	brief := fmt.Sprint(`,"inactive_threshold":`, int64(200*time.Millisecond))
	onOldSide := natsgo.Subscribe(t, shop.nc, "to.kept")
	shop.api("CONSUMER.CREATE.I.kept", `{"stream_name":"I","config":{"name":"kept","ack_policy":"none",`+
		`"deliver_subject":%q,"pause_until":"2100-01-01T00:00:00Z"%s}}`, onOldSide.Subject, brief)
	shop.publish("i", 2)
	migrate(t, "cutover --yes", m.as("shop"), 0, `"kept" is paused until 2100`)

	_, before := m.tenants("shop")
	before.api("CONSUMER.PAUSE.I.kept", "") // an operator's change is not the arrival of a client
	moved := m.restartNew()
	isGone := func(info any) bool { return field(info, "error") != missing }
	moved.consumer("I", "witness", brief) // its end shows that the threshold has passed
	eventually(t, func() error {
		if !isGone(moved.try(apiPrefix+"CONSUMER.INFO.I.witness", "")) {
			return fmt.Errorf("the witness is still there")
		}
		return nil
	})
	moved.requireState("I", 2, 2)

	deliveries := natsgo.Subscribe(t, moved.nc, onOldSide.Subject)
	for range 2 {
		_, err := deliveries.NextMsg(server.Patience)
		moved.must(err)
	}
	moved.must(deliveries.Unsubscribe())
	moved.await("CONSUMER.NAMES.I", "", func(names any) bool { return number(names, "total") == 0 })
}

func TestAUsersOwnPauseSurvivesACutoverAndARollback(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	if m.minor() == 10 {
		t.Skip("the old side cannot pause consumers")
	}
	shop.api("CONSUMER.PAUSE.B.reader", `{"pause_until":%q}`, distantFuture)
	for i, side := range []tenant{moved, shop} {
		command := []string{"cutover --yes", "rollback"}[i]
		migrate(t, command, m.as("shop"), 0)
		if until := field(side.api("CONSUMER.INFO.B.reader", ""), "config", "pause_until"); until != distantFuture {
			t.Errorf("after %s, the consumer is paused until %v", command, until)
		}
	}
}

func TestRollbackUndoesACutoverOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	m, shop, _ := twoStreams(t)
	if m.minor() == 10 {
		t.Skip("the old side cannot pause consumers")
	}
	shop.api("CONSUMER.PAUSE.B.reader", `{"pause_until":"2200-01-01T00:00:00Z"}`)
	shop.api("STREAM.UPDATE.B", `{"name":"B","subjects":["_MIGRATED.B.is.closed.for.writes"],`+
		`"metadata":{"trellis.closed":%q}}`, `{"subjects":["b.>"],"origin":"x"}`)
	migrate(t, "rollback", m.as("shop"), 0)
	shop.send("b.a", "")
	shop.requireNext("B", "reader", 1)
}

func TestCutoverKeepsTheAcknowledgementsAboveAPendingMessage(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, _ := m.tenants("shop")
		replies := slices.Repeat([]string{ack}, 100)
		replies[0] = leave
		replies[49] = leave
		type kind struct{ stream, consumer string }
		kinds := map[string]kind{
			"LIMITS": {}, "ONCE": {consumer: `,"max_deliver":1`}, "INTEREST": {stream: `,"retention":"interest"`},
		}
		if oldProgram != referenceBinary {
			kinds["MEMORY"] = kind{stream: `,"storage":"memory"`}
			kinds["FILTER"] = kind{consumer: `,"metadata":{"trellis.filter":"subject != ''"}`}
		}
		for stream, k := range kinds {
			shop.stream(stream, k.stream)
			shop.consumer(stream, "worker", k.consumer)
			shop.consumer(stream, "idle", "")
			shop.publish(prefix(stream), 101)
			shop.fetch(stream, "worker", replies...)
		}
		migrate(t, "cutover --yes", m.as("shop"), 0)
		_, moved := m.tenants("shop")
		for stream := range kinds {
			moved.requireNext(stream, "worker", 1, 50, 101)
		}
	})
}

func TestCutoverKeepsTheMessagesThatWaitForTheirKey(t *testing.T) {
	t.Parallel()
	m := newMove(t, server.Binary(t), "")
	shop, moved := m.tenants("shop")
	shop.stream("S", "")
	shop.consumer("S", "worker", `,"metadata":{"trellis.order_by":"subject"}`)
	for _, key := range []string{"a", "a", "b", "c"} {
		shop.send("s."+key, "")
	}
	shop.fetch("S", "worker", leave, ack, ack)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.send("s.d", "")
	first, err := moved.nc.Request(apiPrefix+"CONSUMER.MSG.NEXT.S.worker", []byte("1"), server.Patience)
	moved.must(err)
	moved.requireNext("S", "worker", 5)
	_, err = moved.nc.Request(first.Reply, []byte(ack), server.Patience)
	moved.must(err)
	moved.requireNext("S", "worker", 2)
}

func TestCutoverSaysWhichConsumersRepeatAcknowledgedMessages(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "")
	shop, moved := m.tenants("shop")
	shop.stream("S", `,"storage":"memory"`)
	shop.consumer("S", "worker", "")
	shop.publish("s", 3)
	shop.fetch("S", "worker", leave, ack)
	output := migrate(t, "cutover --yes", m.as("shop"), 0)
	if strings.Contains(output, "may deliver acknowledged messages again") { // this nats-server has no such snapshot
		moved.requireNext("S", "worker", 1, 2, 3)
	} else {
		moved.requireNext("S", "worker", 1, 3)
	}
}
