package differential

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// The tests in this file go back to a cluster, and look at what each of its replicas has.

// newClusterReturn starts one Trellis as the old side, and a cluster of nats-server as the new one.
func newClusterReturn(t *testing.T) move {
	cluster := startSites(newClusterSites(t), referenceBinary)
	return move{t, newSite(t, "").trellis(), cluster[0]}
}

// requireOnEachReplica checks the number of a stream's messages in the store of each server.
func (m move) requireOnEachReplica(stream string, messages uint64) {
	m.Helper()
	system := tenantOf(m.T, m.new, "sys")
	for _, name := range []string{"n0", "n1", "n2"} {
		request := fmt.Sprintf(`{"server_name":%q,"account":"SHOP","streams":true}`, name)
		accounts := list(system.try("$SYS.REQ.SERVER.PING.JSZ", request), "data", "account_details")
		counts := make(map[any]uint64)
		for _, account := range accounts {
			for _, s := range list(account, "stream_detail") {
				counts[field(s, "name")] = number(s, "state", "messages")
			}
		}
		if counts[stream] != messages {
			m.Errorf("%s has %d messages of %s, want %d", name, counts[stream], stream, messages)
		}
	}
}

// leaveToOneConsumer makes an interest stream with two messages, which all consumers but "slow" have finished.
func (a tenant) leaveToOneConsumer(stream string) {
	a.stream(stream, `,"retention":"interest"`)
	a.consumer(stream, "slow", "")
	a.publish(strings.ToLower(stream), 2)
	for i := range 7 {
		name := fmt.Sprint("fast", i)
		a.consumer(stream, name, "")
		a.fetch(stream, name, ack, ack)
	}
}

// A plain restore loses the messages on the followers whenever "slow" is not among the first consumers to be assigned.
func TestBackKeepsTheMessagesOfAnInterestStreamOnEachReplica(t *testing.T) {
	t.Parallel()
	m := newClusterReturn(t)
	shop, returned := m.tenants("shop")
	streams := []string{"A", "B", "SEALED1", "SEALED2", "SEALED3"}
	for _, name := range streams {
		shop.leaveToOneConsumer(name)
		if strings.HasPrefix(name, "SEALED") {
			shop.api("STREAM.UPDATE."+name, `{"name":%q,"retention":"interest","sealed":true}`, name)
		}
	}
	migrate(t, "back --replicas 3", m.as("shop"), 0)
	for _, name := range streams {
		m.requireOnEachReplica(name, 2)
	}
	returned.awaitInterest(apiPrefix + "CONSUMER.MSG.NEXT.A.slow")
	returned.requireNext("A", "slow", 1, 2)
	returned.await("STREAM.INFO.A", "", func(info any) bool { return number(info, "state", "messages") == 0 })
}

func TestBackKeepsTheSettingsOfAnEphemeralConsumerOfAnInterestStream(t *testing.T) {
	t.Parallel()
	m := newClusterReturn(t)
	shop, returned := m.tenants("shop")
	shop.leaveToOneConsumer("A")
	const create = `{"stream_name":"A","action":"create",
		"config":{"name":"ephemeral","ack_policy":"explicit","inactive_threshold":%d}}`
	shop.api("CONSUMER.CREATE.A.ephemeral", create, decades)
	shop.fetch("A", "slow", ack, ack)
	migrate(t, "back --replicas 3", m.as("shop"), 0)
	m.requireOnEachReplica("A", 2)
	returned.api("CONSUMER.CREATE.A.ephemeral", create, decades) // as its application does at each start
	returned.await("CONSUMER.INFO.A.ephemeral", "", hasCurrent(2))
	returned.awaitInterest(apiPrefix + "CONSUMER.MSG.NEXT.A.ephemeral")
	returned.requireNext("A", "ephemeral", 1, 2)
}

func TestBackFinishesAnInterestStreamThatWasLeftWithLimitsRetention(t *testing.T) {
	t.Parallel()
	m := newClusterReturn(t)
	shop, returned := m.tenants("shop")
	shop.leaveToOneConsumer("A")
	m.interrupt(m.new, restoreEnds, func(command *os.Process) { _ = command.Kill() }, "--replicas", "3")
	returned.await("STREAM.INFO.A", "", func(info any) bool { return field(info, "config", "retention") == "limits" })
	returned.requireClosed("a.a")

	migrate(t, "back --replicas 3", m.as("shop"), 0, "copying it anew")
	m.requireOnEachReplica("A", 2)
	returned.awaitInterest(apiPrefix + "CONSUMER.MSG.NEXT.A.slow")
	returned.requireNext("A", "slow", 1, 2)
	returned.await("STREAM.INFO.A", "", func(info any) bool { return number(info, "state", "messages") == 0 })
}

// A leader lists a follower as current until the follower's request for the restored messages arrives.
func TestBackFailsWhileAFollowerLacksTheMessages(t *testing.T) {
	t.Parallel()
	const withoutCatchUp = `permissions { export: { deny: "$JSC.SYNC.>" } }, `
	sites := newClusterSites(t)
	for _, s := range sites {
		s.config = strings.Replace(s.config, "cluster { ", "cluster { "+withoutCatchUp, 1)
	}
	cluster := startSites(sites, referenceBinary)
	m := move{t, newSite(t, "").trellis(), cluster[0]}
	shop, returned := m.tenants("shop")
	shop.stream("A", "")
	shop.publish("a", 3)
	returned.await("STREAM.CREATE.READY", `{"name":"READY","num_replicas":3}`, func(any) bool { return true })
	for range 2 { // the second run finds the copy
		migrate(t, "back --replicas 3 --timeout 10s", m.as("shop"), 1, `stream "A"`, "Keep the applications away")
		returned.await("STREAM.INFO.A", "", func(any) bool { return true })
	}
	returned.requireClosed("a.a")

	for i, s := range sites {
		cluster[i].Kill() // a shutdown would wait for the catch-up
		s.config = strings.Replace(s.config, withoutCatchUp, "", 1)
	}
	m.new = startSites(sites, referenceBinary)[0]
	migrate(t, "back --replicas 3", m.as("shop"), 0)
	m.requireOnEachReplica("A", 3)
}

func TestBackKeepsThePositionOfASourceWhoseLatestMessageWasConsumed(t *testing.T) {
	t.Parallel()
	m := newClusterReturn(t)
	shop, returned := m.tenants("shop")
	shop.stream("UP", "")
	shop.publish("up", 3)
	firstReplies := make(map[string]string) // by stream
	for _, retention := range []string{"workqueue", "interest"} {
		for state, reply := range map[string]string{"drained": ack, "waiting": leave} {
			name := retention + "-" + state
			firstReplies[name] = reply
			shop.stream(name, `,"sources":[{"name":"UP","filter_subject":"none"}],"retention":"`+retention+`"`)
			shop.consumer(name, "worker", "")
			shop.api("STREAM.UPDATE."+name, `{"name":%q,"sources":[{"name":"UP"}],"retention":%q}`, name, retention)
			shop.fetch(name, "worker", reply, ack, ack)
		}
	}
	migrate(t, "back --replicas 3", m.as("shop"), 0)
	returned.awaitInterest("up.a")
	returned.send("up.a", "once")
	for name, reply := range firstReplies {
		returned.await("STREAM.MSG.GET."+name, `{"seq":4}`, func(response any) bool {
			return field(response, "message", "data") == "b25jZQ=="
		})
		returned.awaitInterest(apiPrefix + "CONSUMER.MSG.NEXT." + name + ".worker")
		returned.requireNext(name, "worker", 4)
		returned.await("CONSUMER.INFO."+name+".worker", "", func(info any) bool {
			return number(info, "num_ack_pending") == map[string]uint64{ack: 0, leave: 1}[reply]
		})
	}
}

// Only a placeholder tells a replica where these sources are. A follower that catches up late must still get it.
func TestBackKeepsThePositionOfASourceOnEachReplica(t *testing.T) {
	t.Parallel()
	m := newClusterReturn(t)
	shop, returned := m.tenants("shop")
	shop.stream("UP", "")
	shop.publish("up", 3)
	var copies []string
	for i := range 12 { // only some followers lose their first request for the messages
		name := fmt.Sprint("COPY", i)
		shop.stream(name, `,"sources":[{"name":"UP"}]`)
		shop.awaitLast(name, 3)
		shop.api("STREAM.MSG.DELETE."+name, `{"seq":3}`)
		copies = append(copies, name)
	}
	migrate(t, "back --replicas 3", m.as("shop"), 0)
	returned.awaitInterest("up.a")
	returned.send("up.a", "once")
	for _, name := range copies {
		returned.await("STREAM.MSG.GET."+name, `{"seq":4}`, func(response any) bool {
			return field(response, "message", "data") == "b25jZQ=="
		})
	}
}
