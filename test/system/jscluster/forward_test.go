//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func durableRequest(stream, name, members string) (operation, body string) {
	return "CONSUMER.CREATE." + stream + "." + name, fmt.Sprintf(
		`{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit",%s}}`, stream, name, members)
}

// putConsumer creates or updates a durable consumer.
func (c *client) putConsumer(stream, name, members string) {
	c.t.Helper()
	operation, body := durableRequest(stream, name, members)
	c.must(operation, body, nil)
}

// awaitSettled waits until a consumer has no messages left.
func (c *client) awaitSettled(stream, name string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		var info api.ConsumerInfo
		c.must("CONSUMER.INFO."+stream+"."+name, "", &info)
		if info.NumPending > 0 || info.NumAckPending > 0 {
			time.Sleep(200 * time.Millisecond)
			return fmt.Errorf("%s has %d new and %d pending messages", name, info.NumPending, info.NumAckPending)
		}
		return nil
	})
}

func (c *client) putStream(name, more string) {
	c.t.Helper()
	c.must("STREAM.CREATE."+name, streamConfig(name, 1, more), nil)
}

func (c *client) storeAll(subject string, payloads ...string) {
	c.t.Helper()
	for _, payload := range payloads {
		_, err := c.Publish(c.ctx, subject, []byte(payload))
		check(c.t, err)
	}
}

func (c *client) awaitPayloads(stream string, want ...string) {
	c.t.Helper()
	c.awaitMessages(stream, uint64(len(want)))
	if got := c.storedPayloads(stream); !slices.Equal(got, want) {
		c.t.Fatalf("%s has %.80q, want %.80q", stream, got, want)
	}
}

func reserveStandalones(t *testing.T, n int, config string) *cluster {
	c := reserveCluster(t, n, config)
	for _, s := range c.Servers {
		s.Settings.Standalone = true
	}
	return c
}

// withWorkQueue runs a test on a single server that has the work queue S.
func withWorkQueue(t *testing.T, config string, test func(*testing.T, *client)) {
	vnet.Test(t, func(t *testing.T) {
		app := connect(t, reserveStandalones(t, 1, config).start().Servers[0], "app")
		app.putStream("S", `,"retention":"workqueue"`)
		test(t, app)
	})
}

// startLeafPair returns the clients of a hub and of its leaf node.
func startLeafPair(t *testing.T, hubConfig string) (hub, site *client, link *vnet.Link) {
	c := reserveStandalones(t, 2, "")
	address := c.Servers[0].ReserveLeafAddr()
	c.Servers[0].Settings.Config += leafListener(address) + "\n" + hubConfig
	c.Servers[1].Settings.Config += fmt.Sprintf(`max_payload: 2MB
		leafnodes { remotes: [{ account: APP, url: "nats://app:app@%s",
		deny_imports: "S.>", deny_exports: "S.>" }] }`, address)
	for _, s := range c.Servers {
		s.Start()
	}
	c.Servers[1].AwaitLeafs(1)
	return connect(t, c.Servers[0], "app"), connect(t, c.Servers[1], "app"), c.Link(c.Servers[0], c.Servers[1])
}

const (
	forwardToT   = `"filter_subject":"S.>","metadata":{"trellis.forward":"T.>"`
	andDeadOnes  = `,"trellis.dead_letter":"DEAD.x"}`
	onlyDeadOnes = `"metadata":{"trellis.dead_letter":"DEAD.x"}`
)

func TestForwardWaitsForItsTargetWithoutUsingDeliveries(t *testing.T) {
	withWorkQueue(t, "", func(t *testing.T, app *client) {
		app.putStream("DEAD", "")
		app.putConsumer("S", "up", forwardToT+andDeadOnes+`,"max_deliver":1,"ack_wait":1000000000`)
		_, err := app.PublishMsg(app.ctx, &nats.Msg{Subject: "S.a.b", Data: []byte("1"),
			Header: nats.Header{"Mine": {"kept"}, "Nats-Expected-Stream": {"S"}}})
		check(t, err)
		app.storeAll("S.c", "2", "3")
		time.Sleep(time.Minute)
		_, err = app.nc.Subscribe("T.>", func(m *nats.Msg) { _ = m.Respond([]byte("{}")) }) // is no stream
		check(t, err)
		time.Sleep(time.Minute)
		app.awaitMessages("S", 3)

		app.putStream("T", "")
		app.awaitPayloads("T", "1", "2", "3")
		app.awaitMessages("S", 0)
		app.awaitMessages("DEAD", 0)
		m := app.storedMessages("T")[0]
		if m.Subject != "T.a.b" || m.Header.Get("Mine") != "kept" || m.Header.Get("Trellis-Origin") != "S.a.b" {
			t.Errorf("the copy is %+v", m)
		}
	})
}

func TestForwardKeepsARefusedMessageUntilItHasDeadLetters(t *testing.T) {
	const strict = `transforms: [{ name: strict, driver: rule, on: ingest, subjects: "T.bad",
		config { rules: [{ reject: '"no"' }] } }]`
	withWorkQueue(t, strict, func(t *testing.T, app *client) {
		large := strings.Repeat("x", 1000)
		app.putStream("T", `,"max_msg_size":500`)
		app.putStream("DEAD", "")
		app.putConsumer("S", "up", forwardToT+`},"max_deliver":1,"ack_wait":5000000000`)
		app.storeAll("S.a", "1", large, "2")
		app.storeAll("S.bad", "bad")
		time.Sleep(time.Minute)
		app.storeAll("S.a", "3")
		app.awaitPayloads("T", "1", "2", "3")
		app.awaitMessages("S", 2)
		doctorOf(t, app.server).await("forward:APP/S/up", "exceeds maximum")

		app.putConsumer("S", "up", forwardToT+andDeadOnes)
		app.awaitMessages("S", 0)
		reasons := make(map[string]string)
		for _, m := range app.storedMessages("DEAD") {
			reasons[string(m.Data)] = m.Header.Get("Trellis-Reason")
		}
		if !strings.Contains(reasons[large], "exceeds maximum") || !strings.Contains(reasons["bad"], "by strict") {
			t.Errorf("the dead letters are %.80q", reasons)
		}
		doctorOf(t, app.server).awaitWell()
	})
}

func TestForwardWaitsForARateLimit(t *testing.T) {
	const limit = `transforms: [{ name: slow, driver: ratelimit, on: publish, subjects: "T.>",
		config { rate: 1, per: account } }]`
	withWorkQueue(t, limit, func(_ *testing.T, app *client) {
		app.putStream("T", "")
		app.putStream("DEAD", "")
		app.storeAll("S.a", "1", "2", "3", "4")
		app.putConsumer("S", "up", forwardToT+andDeadOnes)
		app.server.Log.Await("rejected by slow")
		app.awaitMessages("T", 4)
	})
}

func TestForwardKeepsOrderBehindARefusedMessage(t *testing.T) {
	large := strings.Repeat("x", 1000)
	for name, c := range map[string]struct {
		members      string
		early, later []string
	}{
		"strict":  {`},"max_ack_pending":1`, nil, []string{large, "a", "b"}},
		"per key": {`,"trellis.order_by":"subject"}`, []string{"b"}, []string{"b", large, "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			withWorkQueue(t, "", func(_ *testing.T, app *client) {
				app.putConsumer("S", "up", forwardToT+c.members+`,"ack_wait":2000000000`)
				app.storeAll("S.a", large, "a")
				app.storeAll("S.b", "b")
				time.Sleep(3 * time.Second)
				app.putStream("T", `,"max_msg_size":500`)
				time.Sleep(10 * time.Second)
				app.awaitPayloads("T", c.early...)
				app.must("STREAM.UPDATE.T", streamConfig("T", 1, ""), nil)
				app.awaitPayloads("T", c.later...)
			})
		})
	}
}

func TestForwardAppliesTheConsumersFilterAndTransform(t *testing.T) {
	const lean = `transforms: [{ name: lean, driver: rule, on: consumer, subjects: "L.>",
		config { rules: [{ payload: 'json.v' }] } }]`
	withWorkQueue(t, lean, func(_ *testing.T, app *client) {
		app.putStream("L", "")
		app.storeAll("L.a", `{"v":"a"}`, `{"v":"b"}`, `{"v":"c"}`)
		app.putConsumer("L", "up", `"metadata":{"trellis.forward":"T.all","trellis.filter":"json.v != 'b'",
			"trellis.transform":"lean"}`)
		time.Sleep(3 * time.Second)
		app.putStream("T", "")
		app.awaitPayloads("T", "a", "c")
	})
}

func TestForwardBetweenBucketsCarriesPurgesAndTTLs(t *testing.T) {
	withWorkQueue(t, "", func(t *testing.T, app *client) {
		for _, name := range []string{"a", "b"} {
			app.must("STREAM.CREATE.KV_"+name, fmt.Sprintf(`{"name":"KV_%s","subjects":["$KV.%[1]s.>"],
				"max_msgs_per_subject":5,"allow_rollup_hdrs":true,"allow_msg_ttl":true}`, name), nil)
		}
		app.putStream("T", "") // allows neither
		app.putConsumer("KV_a", "up", `"filter_subject":"$KV.a.>","metadata":{"trellis.forward":"$KV.b.>"}`)
		app.putConsumer("KV_a", "audit", `"metadata":{"trellis.forward":"T.all"}`)
		for i, m := range []*nats.Msg{
			{Subject: "$KV.a.lease", Header: nats.Header{"Nats-TTL": {"1m"}}},
			{Subject: "$KV.a.key", Data: []byte("secret")},
			{Subject: "$KV.a.key", Header: nats.Header{"KV-Operation": {"PURGE"}, "Nats-Rollup": {"sub"}}},
		} {
			_, err := app.PublishMsg(app.ctx, m)
			check(t, err)
			app.awaitMessages("T", uint64(i+1))
			app.awaitSettled("KV_a", "up")
		}
		app.awaitMessages("KV_b", 2)
		time.Sleep(time.Minute)
		app.awaitPayloads("KV_b", "")
	})
}

func TestCycleOfForwardsEndsWithAnError(t *testing.T) {
	withWorkQueue(t, "", func(t *testing.T, app *client) {
		app.putStream("T", "")
		app.putConsumer("S", "up", forwardToT+"}")
		app.putConsumer("T", "back", `"metadata":{"trellis.forward":"S.back"}`)
		app.storeAll("S.a", "1")
		time.Sleep(time.Minute)
		app.awaitPayloads("T", "1")
		app.server.Log.Await("cycle")
		doctorOf(t, app.server).await("forward:APP/S/up", "cycle")

		app.putConsumer("S", "up", forwardToT+`,"trellis.dead_letter":"T.dead"}`)
		app.putConsumer("T", "back", `"metadata":{"trellis.forward":"S.back","trellis.dead_letter":"S.dead"}`)
		time.Sleep(2 * time.Minute)
		app.awaitMessages("T", 5) // every other one of eight dead letters
		app.awaitMessages("S", 1)
	})
}

func TestUpdateTurnsForwardingOnAndOff(t *testing.T) {
	withWorkQueue(t, "", func(t *testing.T, app *client) {
		const plain = `"filter_subject":"S.>","ack_wait":2000000000`
		app.putStream("T", "")
		app.putConsumer("S", "up", plain)
		app.storeAll("S.a", "1", "2")
		app.pull("S", "up")
		app.putConsumer("S", "up", forwardToT+"}")
		app.awaitPayloads("T", "1", "2")
		m, err := app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.up", nil, testcluster.Patience)
		if err != nil || !strings.Contains(m.Header.Get("Description"), "forwards") {
			t.Fatalf("a pull request got %v, %v", m, err)
		}

		app.must("STREAM.DELETE.T", "", nil)
		app.storeAll("S.a", "3")
		app.putConsumer("S", "up", plain)
		time.Sleep(3 * time.Second)
		if seq := app.pull("S", "up").Sequence.Stream; seq != 3 {
			t.Errorf("the client got message %d", seq)
		}
	})
}

func TestForwardCrossesANarrowLinkOnceAndGivesUpWhatCannotCross(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub, site, link := startLeafPair(t, "max_payload: 20000")
		hub.putStream("T", `,"duplicate_window":100000000`)
		site.putStream("S", "")
		site.putStream("DEAD", "")
		site.server.AwaitLeafInterest("T.>", 1)
		link.Narrow(10_000)
		site.storeAll("S.a", strings.Repeat("x", 1_500_000))
		site.storeAll("S.a", slices.Repeat([]string{strings.Repeat("x", 5000)}, 40)...)
		site.putConsumer("S", "up", forwardToT+andDeadOnes)
		time.Sleep(time.Minute)
		hub.awaitMessages("T", 40)
		site.awaitMessages("DEAD", 1)
	})
}

func (c *client) terminateJob(payload string) {
	c.t.Helper()
	c.putStream("S", `,"retention":"workqueue"`)
	c.putConsumer("S", "work", onlyDeadOnes)
	c.storeAll("S.a", payload)
	m, err := c.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.work", nil, testcluster.Patience)
	check(c.t, err)
	check(c.t, m.Term(nats.AckWait(testcluster.Patience)))
}

func TestDeadLettersOfARecreatedStreamAreNoDuplicates(t *testing.T) {
	withWorkQueue(t, "", func(_ *testing.T, app *client) {
		app.putStream("DEAD", "")
		for range 2 {
			app.terminateJob("job")
			app.awaitMessages("S", 0)
			app.must("STREAM.DELETE.S", "", nil)
		}
		app.awaitPayloads("DEAD", "job", "job")
	})
}

func TestDeadLetterOfOneSiteReleasesNoJobOfAnother(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub, site, _ := startLeafPair(t, "")
		hub.putStream("DEAD", `,"max_msg_size":500`)
		site.terminateJob(strings.Repeat("x", 1000))
		hub.terminateJob("small")
		hub.awaitPayloads("DEAD", "small")
		time.Sleep(10 * time.Second)
		site.awaitMessages("S", 1)
	})
}

func TestTenantsForwardFromTheirTemplate(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startTenantCluster(t, 1, false, customers(10, "")+declareBlock+`streams: [
			{ template: customer, name: T, subjects: "T.>" }
			{ template: customer, name: S, subjects: "S.>", consumers: [
				{ name: up, filter_subject: "S.*", metadata { "trellis.forward": "T.{{wildcard(1)}}" } }] }] } }`)
		for _, name := range []string{"c-1", "c-2"} {
			tenant := connect(t, c.Servers[0], name)
			tenant.storeAll("S.a", name)
			tenant.awaitPayloads("T", name)
		}
	})
}

func TestInvalidForwardIsRefusedInARequestAndInADeclaration(t *testing.T) {
	withWorkQueue(t, "", func(t *testing.T, app *client) {
		declaring := reserveStandalones(t, 1, "").Servers[0]
		for _, c := range []struct{ to, members, want string }{
			{"", "", "not a valid subject"},
			{"a b", "", "not a valid subject"},
			{"S.>", "", "cycle"},
			{"$JS.API.>", "", "protocol"},
			{"T.>", `,"filter_subject":"S.a"`, "both or neither"},
			{"T.*.*", `,"filter_subject":"S.*"`, "does not fit"},
			{"T.site-{{wildcard(1)}}", `,"filter_subject":"S.*"`, "whole token"},
			{"T.{{random(2)}}.>", "", "partition"},
			{"T.>", `,"deliver_subject":"x"`, "deliver_subject"},
			{"T.>", `,"ack_policy":"all"`, "explicit"},
		} {
			members := fmt.Sprintf(`"metadata":{"trellis.forward":%q}%s`, c.to, c.members)
			operation, body := durableRequest("S", "up", members)
			if err := app.call(operation, body, nil); err == nil || !strings.Contains(err.Description, c.want) {
				t.Errorf("a request with %s got %v", members, err)
			}
			declare(declaring, declaredS("consumers: [{ name: up, "+members+" }]"))
			if err := declaring.TryStart(); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("a declaration with %s got %v", members, err)
			}
		}
	})
}

func TestForwardNeedsThePermissionForAllItsSubjects(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveStandalones(t, 1, "")
		hub := c.Servers[0]
		address := hub.ReserveLeafAddr()
		hub.Settings.Config = leafListener(address) + "\n" + strings.NewReplacer(
			"lost_volume", "domain: hub, lost_volume",
			"{user: app,", `{user: clerk, password: clerk, permissions { publish {
				allow: ["$JS.>", "one.*", "all.>"], deny: "all.x.secret" } } }, {user: app,`,
		).Replace(hub.Settings.Config)
		c.start()
		connect(t, hub, "app").putStream("S", "")
		leaf := addLeaf(c.Cluster, "clerk:clerk@"+address, "", "$JS.hub.API.CONSUMER.>")
		quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
		for _, nc := range []*nats.Conn{hub.Connect(nats.UserInfo("clerk", "clerk"), quiet), leaf.Connect()} {
			for to, allowed := range map[string]bool{
				"one.a": true, "one.*": true, "all.y.{{split(1,-)}}": true,
				"other": false, "other.$1": false, "one.{{split(1,-)}}": false, "all.x.*": false, "all.$1.secret": false,
			} {
				members := fmt.Sprintf(`"filter_subject":"S.*","metadata":{"trellis.forward":%q}`, to)
				operation, body := durableRequest("S", "up", members)
				m, err := nc.Request("$JS.hub.API."+operation, []byte(body), time.Second)
				if created := err == nil && strings.Contains(string(m.Data), `"created"`); created != allowed {
					t.Errorf("forwarding to %s through %s: %v, %v", to, nc.ConnectedServerName(), m, err)
				}
			}
		}
	})
}
