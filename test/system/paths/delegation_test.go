//go:build integration

package paths

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// These tests ask the server for what their user may not do itself.

const (
	card       = "4111"
	identityOn = `{name: who, driver: identity, on: publish, subjects: "orders.>"}` + "\n"
)

func TestAStoredMessageIsNotSentToAStreamPastItsMask(t *testing.T) {
	t.Parallel()
	s := startSite(t, maskOn("deliver"))
	s.call(s.owner, "orders.x", card)
	s.call(s.owner, "open.orders.x", "public")
	for subject, request := range map[string]string{
		"$JS.API.DIRECT.GET.ORDERS":          `{"seq": 1}`,
		"$JS.API.DIRECT.GET.ORDERS.orders.x": "",
		"$JS.API.STREAM.MSG.GET.ORDERS":      `{"seq": 1}`,
	} {
		s.must(s.clerk.PublishRequest(subject, "open.copy.get", []byte(request)))
		s.ask(s.clerk, subject, request) // the first response has been sent
	}
	s.addConsumer(s.clerk, "ORDERS", "pull", `"filter_subject": "orders.x"`)
	s.must(s.clerk.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS.pull", "open.copy.pull", nil))
	s.server.Log.Await("A stored message was not passed")

	s.must(s.clerk.PublishRequest("$JS.API.DIRECT.GET.ORDERS", "open.copy.public", []byte(`{"seq": 2}`)))
	s.expect(textOf(s.last(s.clerk, "OPEN", "open.copy.public")), "public")
	s.expect(fmt.Sprint(s.count("OPEN")), "1")
}

func TestWithoutTransformsAGetIsStoredAsInNATSServer(t *testing.T) {
	t.Parallel()
	s := startSite(t, "")
	s.call(s.owner, "orders.x", card)
	s.must(s.clerk.PublishRequest("$JS.API.DIRECT.GET.ORDERS.orders.x", "open.copy.get", nil))
	s.expect(textOf(s.last(s.clerk, "OPEN", "open.copy.get")), card)

	must(s.clerk.RequestMsg(schedule("open.orders.when", "orders.x", "orders.y"), patience))(t)
	m := s.last(s.clerk, "ORDERS", "orders.y")
	s.expect(textOf(m)+m.Header.Get("Trellis-Origin"), card)
}

func TestAStoredMessageIsNotPublishedPastATransform(t *testing.T) {
	t.Parallel()
	s := startSite(t, identityOn)
	forged := nats.Header{"Publisher": {owner}}
	must(s.clerk.RequestMsg(&nats.Msg{Subject: "open.copy.mine", Header: forged, Data: []byte("forged")}, patience))(t)
	orders := natsgo.Subscribe(t, s.owner, "orders.>")

	s.must(s.clerk.PublishRequest("$JS.API.DIRECT.GET.OPEN", "orders.get", []byte(`{"seq": 1}`)))
	s.expectPart(textOf(must(orders.NextMsg(patience))(t)), "cannot be sent to this reply subject")

	s.addConsumer(s.clerk, "OPEN", "pull", `"description": ""`)
	s.must(s.clerk.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.OPEN.pull", "orders.pull", nil))
	s.expectViolation(s.clerk, "orders.pull")
	subject, payload := consumerRequest("OPEN", "push", `"deliver_subject": "orders.push"`)
	s.must(s.clerk.Publish(subject, []byte(payload)))
	s.expectViolation(s.clerk, "orders.push")
	s.addConsumer(s.clerk, "OPEN", "next", `"description": ""`)
	s.must(s.clerk.PublishRequest(s.pull(s.clerk, "OPEN", "next").Reply, "orders.next", []byte("+NXT")))
	s.expectViolation(s.clerk, "orders.next")

	// A user who may publish there reaches subscribers under the stored subject, and no stream.
	s.must(s.owner.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.OPEN.pull", "orders.pull", nil))
	natsgo.Expect(t, orders, "open.copy.mine", "forged")
	s.call(s.owner, "orders.end", "")
	for seq := range s.count("ORDERS") {
		if s.ask(s.owner, "$JS.API.DIRECT.GET.ORDERS", fmt.Sprintf(`{"seq": %d}`, seq+1)) == "forged" {
			t.Errorf("message %d is forged", seq+1)
		}
	}
}

func TestAResponseDoesNotBecomeARequestToJetStream(t *testing.T) {
	t.Parallel()
	s := startSite(t, maskOn("deliver"))
	s.call(s.clerk, "open.copy.empty", "")
	for _, target := range []string{"$JS.API.STREAM.DELETE.ORDERS", "$JS.hub.API.STREAM.DELETE.ORDERS", "$SYS.REQ.X"} {
		s.must(s.clerk.PublishRequest("$JS.API.DIRECT.GET.OPEN.open.copy.empty", target, nil))
		s.expectViolation(s.clerk, target)
		s.must(s.clerk.PublishRequest("$JS.API.DIRECT.GET.OPEN.open.copy.missing", target, nil))
		s.expectViolation(s.clerk, target)
		subject, payload := consumerRequest("OPEN", "c", `"idle_heartbeat": 100000000, "deliver_subject": "`+target+`"`)
		s.must(s.clerk.Publish(subject, []byte(payload)))
		s.expectViolation(s.clerk, target)
	}
}

// An import gives the API another name, and a leaf node does not know the permissions of its user on the hub.
func TestJetStreamDoesNotObeyItsOwnResponses(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{})
	hub := c.Reserve()
	address := hub.ReserveLeafAddr()
	hub.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`
		jetstream { domain: hub }
		leafnodes { listen: %q, authorization { timeout: 30 } }
		authorization { timeout: 30 }
		accounts {
			A { jetstream: enabled, exports: [{service: "$JS.API.>"}], users: [{user: owner, password: p}] }
			C { jetstream: enabled, users: [{user: importer, password: p}]
				imports: [{service: {account: A, subject: "$JS.API.>"}, to: "api.>"}] }
		}`, address)}
	hub.Start()
	leaf := c.Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
		`leafnodes { remotes: [{url: "nats://owner:p@%s", first_info_timeout: "30s"}] }`, address)})
	s := &site{T: t, server: hub}
	s.owner = s.connect(owner)
	importing, behindLeaf := s.connect(importer), leaf.Connect()
	for _, nc := range []*nats.Conn{s.owner, importing} {
		s.addStream(nc, "S", `"subjects": ["s"]`)
		s.addConsumer(nc, "S", "c", `"description": ""`)
		s.call(nc, "s", "")
	}
	poll.Until(t, func() error {
		_, err := behindLeaf.Request("$JS.hub.API.INFO", nil, patience)
		return err
	})
	for nc, reply := range map[*nats.Conn]string{
		importing: "api.STREAM.DELETE.S", behindLeaf: "$JS.API.STREAM.DELETE.S",
	} {
		for _, request := range [][2]string{
			{"DIRECT.GET.S", `{"seq": 1}`}, {"DIRECT.GET.S", `{"seq": 9}`},
			{"CONSUMER.MSG.NEXT.S.c", `{"batch": 2, "no_wait": true}`},
		} {
			s.must(nc.PublishRequest("$JS.hub.API."+request[0], reply, []byte(request[1])))
			s.ask(nc, "$JS.hub.API."+request[0], request[1]) // the first response has been sent
			s.expect(fmt.Sprint(s.count("S")), "1")
		}
	}
}

func TestTheServersHeadersCannotSwitchAMaskOff(t *testing.T) {
	t.Parallel()
	s := startSite(t, `{name: mask, driver: rule, on: deliver, subjects: "orders.>", rejects_to: "open.rejects",
		rejects_payload: original
		config: {rules: [{when: 'subject != "orders.public"', payload: '"****"'}]}}`)
	forged := nats.Header{"Trellis-Transform": {"mask"}, "Trellis-Origin": {"orders.public"}}
	must(s.owner.RequestMsg(&nats.Msg{Subject: "orders.x", Header: forged, Data: []byte(card)}, patience))(t)
	must(s.clerk.RequestMsg(schedule("open.orders.when", "orders.x", "open.orders.y"), patience))(t)
	s.expect(textOf(s.last(s.clerk, "ORDERS", "orders.x")), masked)
	s.expect(textOf(s.last(s.clerk, "ORDERS", "open.orders.y")), masked)

	for _, hook := range []string{"publish", "ingest"} {
		s.tenant.deployRule("forge", `"on": "`+hook+`", "subjects": "orders.>"`,
			`{"headers": {"Trellis-Origin": "'orders.public'"}}`)
		s.expectPart(s.ask(s.owner, "orders.y", card), "rejected by A/forge: invalid header")
	}
}

func TestAnotherAccountCannotForgeAnOrigin(t *testing.T) {
	t.Parallel()
	s := startSite(t, `{name: mask, driver: rule, on: import, accounts: [D], subjects: "a.orders.>",
		config: {rules: [{when: 'subject != "a.orders.public"', payload: '"****"'}]}}`)
	imported := natsgo.Subscribe(t, s.connect(renamer), "a.orders.>")
	forged := nats.Header{"Trellis-Origin": {"a.orders.public"}}
	s.must(s.owner.PublishMsg(&nats.Msg{Subject: "orders.x", Header: forged, Data: []byte(card)}))
	natsgo.Expect(t, imported, "a.orders.x", masked)
}

func TestAStoredMessageDoesNotLeaveItsMaskThroughAnExport(t *testing.T) {
	t.Parallel()
	s := startSite(t, `{name: mask, driver: rule, on: deliver, accounts: [A], subjects: "open.orders.>",
		config: {rules: [{payload: '"****"'}]}}`)
	s.call(s.owner, "open.orders.x", card)
	imported := natsgo.Subscribe(t, s.connect(renamer), "a.orders.>")
	s.must(s.clerk.PublishRequest("$JS.API.DIRECT.GET.ORDERS", "orders.get", []byte(`{"seq": 1}`)))
	s.ask(s.clerk, "$JS.API.DIRECT.GET.ORDERS", `{"seq": 1}`) // the first response has been sent
	s.addConsumer(s.clerk, "ORDERS", "pull", `"description": ""`)
	s.must(s.clerk.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS.pull", "orders.pull", nil))
	s.expectViolation(s.clerk, "orders.pull")
	natsgo.Publish(t, s.owner, "orders.end", "")
	natsgo.Expect(t, imported, "a.orders.end", "")
}

func TestAUserWhoMayPublishOnAnExportSendsNoOriginalsThere(t *testing.T) {
	t.Parallel()
	s := startSite(t, `{name: mask, driver: rule, on: deliver, accounts: [A], subjects: "orders.>",
		config: {rules: [{payload: '"****"'}]}}`)
	s.call(s.owner, "orders.x", card)
	imported := natsgo.Subscribe(t, s.connect(renamer), "a.open.>")
	seen := natsgo.Subscribe(t, s.clerk, "open.out.*")

	s.must(s.clerk.PublishRequest("$JS.API.DIRECT.GET.ORDERS", "open.out.get", []byte(`{"seq": 1}`)))
	natsgo.Expect(t, seen, "open.out.get", masked)
	s.addConsumer(s.clerk, "ORDERS", "push", `"deliver_subject": "open.out.push"`)
	push := natsgo.Subscribe(t, s.clerk, "open.out.push")
	natsgo.Expect(t, push, "orders.x", masked)
	natsgo.Expect(t, seen, "orders.x", masked)
	s.addConsumer(s.clerk, "ORDERS", "pull", `"metadata": {"trellis.dead_letter": "open.out.dead"}`)
	s.must(s.clerk.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS.pull", "open.out.pull", nil))
	s.must(natsgo.Expect(t, seen, "orders.x", masked).Term())
	natsgo.Expect(t, seen, "open.out.dead", masked)
	forwarded := natsgo.Subscribe(t, s.clerk, "open.out.up")
	s.addConsumer(s.clerk, "ORDERS", "up", `"metadata": {"trellis.forward": "open.out.up"}`)
	natsgo.Expect(t, forwarded, "open.out.up", masked)

	natsgo.Publish(t, s.clerk, "open.end", "")
	natsgo.Expect(t, imported, "a.open.end", "")
}

func TestAFailingMaskDoesNotQuoteTheMessageToItsReader(t *testing.T) {
	t.Parallel()
	s := startSite(t, `{name: year, driver: rule, on: deliver, subjects: "orders.>",
		config: {rules: [{payload: 'timestamp(json.born).getFullYear()'}]}}`)
	s.call(s.owner, "orders.x", `{"born": "secret"}`)
	s.expect(textOf(s.last(s.clerk, "ORDERS", "orders.x")),
		"rejected by year: rule 1: payload: the expression has failed")
}

func TestAScheduleNeedsItsUsersPermissionsWhereATransformApplies(t *testing.T) {
	t.Parallel()
	s := startSite(t, maskOn("deliver"))
	s.call(s.owner, "orders.x", card)
	for _, m := range []*nats.Msg{
		schedule("open.orders.when", "", "orders.y"), schedule("open.orders.when", "orders.closed", "open.orders.y"),
	} {
		if response, refused := requestMsg(t, s.clerk, m); !refused {
			t.Errorf("%v is answered with %s", m.Header, response.Data)
		}
	}
	must(s.clerk.RequestMsg(schedule("open.orders.when", "orders.x", "open.orders.y"), patience))(t)
	s.expect(textOf(s.last(s.clerk, "ORDERS", "open.orders.y")), masked)
}

func TestADeadLetterKeepsTheOriginalAndIsMaskedWhenRead(t *testing.T) {
	t.Parallel()
	s := startSite(t, maskOn("deliver"))
	s.call(s.owner, "orders.x", card)
	s.addConsumer(s.clerk, "ORDERS", "first", `"metadata": {"trellis.dead_letter": "open.copy.dead"}`)
	s.must(s.pull(s.clerk, "ORDERS", "first").Term())
	s.expect(textOf(s.last(s.clerk, "OPEN", "open.copy.dead")), masked)

	s.addConsumer(s.clerk, "OPEN", "second", `"metadata": {"trellis.dead_letter": "open.orders.dead"}`)
	s.must(s.pull(s.clerk, "OPEN", "second").Term())
	s.expect(textOf(s.last(s.clerk, "ORDERS", "open.orders.dead")), masked)

	s.reload(maskOn("deliver"), "")
	s.expect(textOf(s.last(s.clerk, "ORDERS", "open.orders.dead")), card)
}

func TestDeadLettersCannotCallTheAPI(t *testing.T) {
	t.Parallel()
	s := startSite(t, "")
	subject, payload := consumerRequest("ORDERS", "c",
		`"metadata": {"trellis.dead_letter": "$JS.API.STREAM.DELETE.OPEN"}`)
	s.expectPart(s.ask(s.owner, subject, payload), "belongs to a protocol")
}

func TestARejectedMessageIsMaskedOnRejectsTo(t *testing.T) {
	t.Parallel()
	s := startSite(t, maskOn("deliver"))
	s.tenant.deployRule("no", `"on": "publish", "subjects": "orders.>", "rejects_to": "open.copy.no",
		"rejects_payload": "original"`,
		`{"reject": "no"}`)
	live := natsgo.Subscribe(t, s.clerk, "open.copy.no")
	s.expectPart(s.ask(s.owner, "orders.x", card), "rejected by A/no")
	natsgo.Expect(t, live, "open.copy.no", masked)
	s.expect(textOf(s.last(s.clerk, "OPEN", "open.copy.no")), masked)
}

func TestATenantCannotMoveAMessageAwayFromAMask(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ mask, hook, to string }{
		{"ingest", "publish", "open.copy.x"}, {"deliver", "publish", "open.copy.x"},
		{"export", "publish", "open.copy.x"},
		{"ingest", "ingest", "open.orders.x"}, {"deliver", "ingest", "open.orders.x"},
		{"publish", "publish", "$MQTT.msgs.orders.x"}, {"publish", "publish", "$MQTT.rmsgs.orders.x"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			s := startSite(t, maskOn(c.mask))
			s.tenant.deployRule("move", fmt.Sprintf(`"on": %q, "subjects": "orders.>", "emit": ">"`, c.hook),
				fmt.Sprintf(`{"subject": "'%s'"}`, c.to))
			s.expectPart(s.ask(s.owner, "orders.x", card), "rejected by A/move")
			s.expect(fmt.Sprint(s.count("ORDERS")+s.count("OPEN")), "0")
		})
	}
}

func TestATenantCannotForgeTheIdentityHeader(t *testing.T) {
	t.Parallel()
	s := startSite(t, identityOn)
	orders := natsgo.Subscribe(t, s.owner, "orders.>")
	s.tenant.deployRule("forge", `"on": "deliver", "subjects": ["orders.>", "open.x"], "emit": ">"`, `
		{"when": "subject == 'orders.same'", "headers": {"Publisher": "'boss'"}},
		{"when": "subject == 'orders.case'", "headers": {"publisher": "'boss'"}},
		{"when": "subject == 'open.x'", "subject": "'orders.moved'", "headers": {"Publisher": "'boss'"}},
		{"headers": {"Note": "'harmless'"}}`)
	moved := natsgo.Subscribe(t, s.owner, "open.x")
	for _, subject := range []string{"orders.same", "orders.case", "open.x", "orders.last"} {
		natsgo.Publish(t, s.owner, subject, "")
	}
	header := natsgo.Expect(t, orders, "orders.last", "").Header
	s.expect(header.Get("Publisher")+" "+header.Get("Note"), "owner harmless")
	n, _, _ := moved.Pending()
	s.expect(fmt.Sprint(n), "0")
}

func TestAScriptCannotAskJetStream(t *testing.T) {
	t.Parallel()
	s := startSite(t, maskOn("deliver"))
	s.call(s.owner, "orders.x", card)
	s.tenant.deployAsker()
	for _, subject := range []string{
		"$JS.API.DIRECT.GET.ORDERS.orders.x", "$JS.API.STREAM.DELETE.ORDERS", "$JS.home.API.STREAM.DELETE.ORDERS",
	} {
		s.expectPart(s.ask(s.clerk, "ask."+subject, ""), "is reserved")
	}
	s.expectPart(s.ask(s.clerk, "ask.open.copy.x", ""), `response: {"stream":"OPEN"`)
	s.expect(fmt.Sprint(s.count("ORDERS")), "1")
}

func TestAConsumerCannotBorrowATransformsGrants(t *testing.T) {
	t.Parallel()
	const enrich = `{name: %s, driver: rule, on: %s, subjects: %q, grants: {kv: [customers]},
		config: {rules: [{payload: '"enriched"'}]}}` + "\n"
	s := startSite(t, fmt.Sprintf(enrich+enrich+enrich, "enrich", "deliver", "orders.>", "any", "consumer", ">",
		"orders", "consumer", "orders.>"))
	for name, want := range map[string]string{"enrich": "only if it has on: consumer", "any": "not all wildcards"} {
		subject, payload := consumerRequest("OPEN", name, fmt.Sprintf(`"metadata": {"trellis.transform": %q}`, name))
		s.expectPart(s.ask(s.clerk, subject, payload), want)
	}

	forge := func(subject string) {
		origins := nats.Header{"Trellis-Origin": {"orders.x"}, "Trellis-Subject": {"orders.x"}}
		must(s.clerk.RequestMsg(&nats.Msg{Subject: subject, Header: origins, Data: []byte("mine")}, patience))(t)
	}
	forge("open.copy.first")
	s.expect(textOf(s.last(s.clerk, "OPEN", "open.copy.first")), "mine")

	s.reload("on: deliver", "on: ingest"+othersMayStoreOriginals) // now the origins stay in the message
	forge("open.copy.second")
	s.addConsumer(s.clerk, "OPEN", "c",
		`"filter_subject": "open.copy.second", "metadata": {"trellis.transform": "orders"}`)
	s.expect(textOf(s.pull(s.clerk, "OPEN", "c")), "mine")

	s.call(s.owner, "orders.x", card)
	s.addConsumer(s.clerk, "ORDERS", "c", `"metadata": {"trellis.transform": "orders"}`)
	s.expect(textOf(s.pull(s.clerk, "ORDERS", "c")), "enriched")
}

func TestTheWillOfARemovedUserIsDiscarded(t *testing.T) {
	t.Parallel()
	const device = "{user: device, password: p}"
	for name, replacement := range map[string]string{"removed": "", "new password": "{user: device, password: other}"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, "")
			wills := natsgo.Subscribe(t, s.owner, "will.>")
			open := func(user, id string, level, qos byte) *mqtt.Client {
				will := &mqtt.Packet{Topic: "will/" + user, Payload: id, QoS: qos}
				return mqtt.Open(t, s.mqttAddr, level, mqtt.Connect{ID: id, User: user, Password: password, Will: will})
			}
			devices := []*mqtt.Client{open("device", "old", 4, 0), open("device", "new", 5, 1)}
			s.reload(device, replacement)
			for _, c := range devices { // users are checked again in the background
				_, err := io.Copy(io.Discard, c.Conn)
				s.must(err)
			}
			// A session is taken over only when its connection has ended, and so has dealt with its will.
			last := open(owner, "old", 4, 0)
			open(owner, "new", 5, 0)
			s.must(last.Conn.Close())
			natsgo.Expect(t, wills, "will.owner", "old")
		})
	}
}

func TestAWaitingWillOfARemovedUserIsDiscarded(t *testing.T) {
	t.Parallel()
	const device = "{user: device, password: p}"
	for name, replacement := range map[string]string{
		"removed": "", "denied": `{user: device, password: p, permissions { publish { deny: "will.>" } }}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, "")
			wills := natsgo.Subscribe(t, s.owner, "will.>")
			hour := uint32(3600)
			for _, user := range []string{"device", owner} {
				will := &mqtt.Packet{Topic: "will/" + user, Props: mqtt.Properties{WillDelayInterval: &hour}}
				connect := mqtt.Connect{ID: user, User: user, Password: password, Will: will}
				connect.Props.SessionExpiryInterval = &hour
				s.must(mqtt.Open(t, s.mqttAddr, 5, connect).Conn.Close())
			}
			poll.Until(t, func() error {
				var waiting int
				for seq := range 8 {
					response := s.ask(s.owner, "$JS.API.STREAM.MSG.GET.$MQTT_sess", fmt.Sprintf(`{"seq": %d}`, seq+1))
					var stored struct{ Message struct{ Data []byte } }
					s.must(json.Unmarshal([]byte(response), &stored))
					waiting += bytes.Count(stored.Message.Data, []byte(`"due"`))
				}
				if waiting < 2 {
					return fmt.Errorf("%d wills are stored", waiting)
				}
				return nil
			})
			s.reload(device, replacement)
			for _, id := range []string{"device", owner} { // a clean start ends the delay
				mqtt.Open(t, s.mqttAddr, 5, mqtt.Connect{ID: id, User: owner, Password: password})
			}
			natsgo.Expect(t, wills, "will.owner", "")
		})
	}
}
