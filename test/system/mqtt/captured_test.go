//go:build integration

package mqtt

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// capture creates the stream TELEMETRY, which listens on telemetry.> unless config names other subjects.
func capture(t *testing.T, s *testcluster.Server, config nats.StreamConfig) streams {
	t.Helper()
	js := streamsOf(t, s.Connect())
	config.Name = "TELEMETRY"
	if config.Subjects == nil {
		config.Subjects = []string{"telemetry.>"}
	}
	poll.Until(t, func() error {
		_, err := js.AddStream(&config)
		return err
	})
	return js
}

// captured returns the payloads in the stream TELEMETRY.
func (s streams) captured() (payloads []string) {
	s.t.Helper()
	state := s.info("TELEMETRY").State
	for i := range state.Msgs {
		m, err := s.GetMsg("TELEMETRY", state.FirstSeq+i)
		must(s.t, err)
		payloads = append(payloads, string(m.Data))
	}
	return payloads
}

func (s streams) setMaxMessages(limit int64) {
	s.t.Helper()
	config := s.info("TELEMETRY").Config
	config.MaxMsgs = limit
	_, err := s.UpdateStream(&config)
	must(s.t, err)
}

func numbers(first, last int) (texts []string) {
	for n := first; n <= last; n++ {
		texts = append(texts, strconv.Itoa(n))
	}
	return texts
}

// sendReadings sends numbered messages, without waiting for their last acknowledgement. Each number is its packet's ID.
func sendReadings(c *Client, qos byte, first, last int) {
	c.tb.Helper()
	var publishes, releases []Packet
	for n := first; n <= last; n++ {
		publishes = append(publishes, Packet{Topic: "telemetry/pump", Payload: strconv.Itoa(n), QoS: qos, ID: uint16(n)})
		releases = append(releases, Packet{Type: PUBREL, ID: uint16(n)})
	}
	c.Send(publishes...)
	if qos == 2 {
		for range publishes {
			c.Expect(PUBREC)
		}
		c.Send(releases...)
	}
}

func expectAcknowledged(t *testing.T, c *Client, qos byte, first, last int) {
	t.Helper()
	for n := first; n <= last; n++ {
		p := c.Expect(map[byte]byte{1: PUBACK, 2: PUBCOMP}[qos])
		equal(t, "the identifier and code", []int{int(p.ID), int(p.Code)}, []int{n, 0})
	}
}

// expectHeldUp checks that a client gets no acknowledgement for some seconds, and then still its PINGRESP.
func expectHeldUp(c *Client) {
	c.tb.Helper()
	time.Sleep(8 * time.Second)
	c.Ping()
}

// expectOnce checks that a subscription has exactly these payloads.
func expectOnce(t *testing.T, sub *nats.Subscription, want []string) {
	t.Helper()
	for _, payload := range want {
		equal(t, "the subscriber's message", string(nextMessage(t, sub).Data), payload)
	}
	_, err := sub.NextMsg(time.Second)
	equal(t, "a further message", err, nats.ErrTimeout)
}

// eachExchange runs a test in virtual time for both protocol levels, with QoS 1 and 2.
func eachExchange(t *testing.T, test func(t *testing.T, level, qos byte)) {
	for _, level := range []byte{4, 5} {
		for _, qos := range []byte{1, 2} {
			t.Run(fmt.Sprintf("level %d, QoS %d", level, qos), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { test(t, level, qos) })
			})
		}
	}
}

func TestFullStreamHoldsUpOnlyItsDevices(t *testing.T) {
	eachExchange(t, func(t *testing.T, level, qos byte) {
		s, addr := startWithTransforms(t, "", "")
		js := capture(t, s, nats.StreamConfig{MaxMsgs: 2, Discard: nats.DiscardNew})
		live := subscribe(t, s.Connect(), "telemetry.>")
		pump := Open(t, addr, level, Connect{})
		pump.Subscribe("commands", 1)
		sendReadings(pump, qos, 1, 10)
		expectAcknowledged(t, pump, qos, 1, 2)
		expectHeldUp(pump)
		expectOnce(t, live, numbers(1, 10))
		equal(t, "the code of another device", Open(t, addr, level, Connect{}).Publish(at(1, "commands", "stop")), 0)
		pump.Acknowledge(pump.Receive("commands", "stop"))

		js.setMaxMessages(100)
		expectAcknowledged(t, pump, qos, 3, 10)
		equal(t, "the stream", js.captured(), numbers(1, 10))
		expectOnce(t, live, nil)
	})
}

func TestAcknowledgedReadingsOutlastALeaderThatHangsAndDies(t *testing.T) {
	eachExchange(t, func(t *testing.T, level, qos byte) {
		c, addrs := startCluster(t)
		js := capture(t, c.Servers[0], nats.StreamConfig{Replicas: 3})
		isLeader := func(s *testcluster.Server) bool { return s.Name == js.info("TELEMETRY").Cluster.Leader }
		leadsMQTT := func(s *testcluster.Server) bool { return s.Name == js.info("$MQTT_msgs").Cluster.Leader }
		leader := slices.IndexFunc(c.Servers, isLeader)
		for _, name := range []string{"$MQTT_msgs", "$MQTT_qos2in"} {
			for js.info(name).Cluster.Leader == c.Servers[leader].Name {
				_, err := c.Servers[0].Connect().Request("$JS.API.STREAM.LEADER.STEPDOWN."+name, nil, time.Minute)
				must(t, err)
				time.Sleep(2 * time.Second)
			}
		}
		equal(t, "the same leader", leadsMQTT(c.Servers[leader]), false)
		near, far := c.Servers[(leader+1)%3], c.Servers[(leader+2)%3]
		js = streamsOf(t, near.Connect())
		live := subscribe(t, far.Connect(), "telemetry.>")
		time.Sleep(time.Second) // for the interest to spread
		pump := Open(t, addrs[(leader+1)%3], level, Connect{})
		sendReadings(pump, qos, 1, 50)
		expectAcknowledged(t, pump, qos, 1, 50)

		c.Link(c.Servers[leader], near).Stall()
		c.Link(c.Servers[leader], far).Stall()
		sendReadings(pump, qos, 51, 150)
		expectOnce(t, live, numbers(1, 150))
		c.Servers[leader].Kill()
		expectAcknowledged(t, pump, qos, 51, 150)
		time.Sleep(30 * time.Second) // for the other elections
		equal(t, "the stream", js.captured(), numbers(1, 150))
		expectOnce(t, live, nil)
	})
}

func TestStreamIsAwaitedInItsClusterAndAcrossGatewaysButNotAcrossALeafNode(t *testing.T) {
	for _, name := range []string{"cluster", "gateway", "leaf node"} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				places := placesOfMembers[name](t)
				js := capture(t, places.server, nats.StreamConfig{MaxMsgs: 1, Discard: nats.DiscardNew})
				live := subscribe(t, places.server.Connect(), "telemetry.>")
				pump, _ := openWhenReady(t, func() string { return places.far }, 5, Connect{})
				time.Sleep(time.Second) // for the interest to spread
				sendReadings(pump, 1, 1, 3)
				if name == "leaf node" {
					expectAcknowledged(t, pump, 1, 1, 3)
					expectOnce(t, live, numbers(1, 3))
					return
				}
				expectAcknowledged(t, pump, 1, 1, 1)
				expectHeldUp(pump)
				js.setMaxMessages(100)
				expectAcknowledged(t, pump, 1, 2, 3)
				equal(t, "the stream", js.captured(), numbers(1, 3))
				expectOnce(t, live, numbers(1, 3))
			})
		})
	}
}

// dropped returns a server's count of dropped messages with a cause.
func dropped(t *testing.T, s *testcluster.Server, cause string) int64 {
	t.Helper()
	for c := range drops.NumCauses {
		if c.String() == cause {
			return contract.Of(s.Node().Broker()).Drops().Total(c)
		}
	}
	return 0
}

func TestMessageThatNoRetryCanStoreIsRefusedAndCounted(t *testing.T) {
	for name, test := range map[string]struct {
		config              nats.StreamConfig
		transforms, payload string
		reason              string
	}{
		"above max_msg_size": {nats.StreamConfig{MaxMsgSize: 100}, "", strings.Repeat("x", 200), "exceeds maximum"},
		"above max_bytes": {
			nats.StreamConfig{MaxBytes: 500, Discard: nats.DiscardNew}, "", strings.Repeat("x", 500), "exceeds maximum",
		},
		"rejected at ingest": {
			nats.StreamConfig{},
			`{ name: check, driver: scripted, on: ingest, subjects: "telemetry.>", except: "$MQTT.>" }`,
			"reject", "rejected by check: as asked",
		},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s, addr := startWithTransforms(t, test.transforms, "")
				js := capture(t, s, test.config)
				equal(t, "the code at level 4", Open(t, addr, 4, Connect{}).Publish(at(1, "telemetry/a", test.payload)), 0)
				pump := Open(t, addr, 5, Connect{})
				pump.Send(Packet{Topic: "telemetry/a", Payload: test.payload, QoS: 1, ID: 9})
				ack := pump.Expect(PUBACK)
				equal(t, "the code", ack.Code, 0x83)
				equal(t, "the reason in "+ack.String(), strings.Contains(ack.Props.ReasonString, test.reason), true)
				equal(t, "the code of the next", pump.Publish(at(1, "telemetry/a", "fine")), 0)
				equal(t, "stored", len(js.captured()), 1)
				equal(t, "counted", dropped(t, s, "stream_refused"), 2)
			})
		})
	}
}

func TestWorkerThatPassesAReadingsHeadersOnLosesNoResult(t *testing.T) {
	eachExchange(t, func(t *testing.T, level, qos byte) {
		s, addr := startWithTransforms(t, "", "")
		js := capture(t, s, nats.StreamConfig{})
		device := Open(t, addr, level, Connect{})
		sendReadings(device, qos, 1, 1)
		expectAcknowledged(t, device, qos, 1, 1)
		reading, err := js.GetMsg("TELEMETRY", 1)
		must(t, err)
		_, err = js.PublishMsg(&nats.Msg{Subject: "telemetry.done", Header: reading.Header, Data: []byte("result")})
		must(t, err)
		equal(t, "the stream", js.captured(), []string{"1", "result"})
	})
}

func TestMessageThatJustFitsItsStreamIsStored(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, "", "")
		js := capture(t, s, nats.StreamConfig{MaxMsgSize: 100})
		payload := strings.Repeat("x", 100-len("NATS/1.0\r\nNmqtt-Pub:1\r\n\r\n"))
		equal(t, "the code", Open(t, addr, 5, Connect{}).Publish(at(1, "telemetry/a", payload)), 0)
		equal(t, "the stream", js.captured(), []string{payload})
	})
}

func TestStreamThatWillNeverAnswerHoldsUpNoDevice(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, `{ name: t, driver: scripted, on: ingest, subjects: "telemetry.checked"
			except: "$MQTT.>" }`, "")
		js := capture(t, s, nats.StreamConfig{MaxMsgs: 1, Discard: nats.DiscardNew})
		pump := Open(t, addr, 5, Connect{})
		equal(t, "the code of a dropped message", pump.Publish(at(1, "telemetry/checked", "drop")), 0)
		sendReadings(pump, 1, 1, 2)
		expectAcknowledged(t, pump, 1, 1, 1)
		expectHeldUp(pump)
		must(t, js.DeleteStream("TELEMETRY"))
		expectAcknowledged(t, pump, 1, 2, 2)

		js = capture(t, s, nats.StreamConfig{NoAck: true})
		equal(t, "the code with no_ack", pump.Publish(at(1, "telemetry/a", "1")), 0)
		time.Sleep(time.Second)
		equal(t, "the stream", js.captured(), []string{"1"})
	})
}

func TestPartsOfASplitReadingAreStoredTogether(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, `{ name: t, driver: words, on: publish, subjects: "telemetry.>" }`, "")
		js := capture(t, s, nats.StreamConfig{MaxMsgs: 2, Discard: nats.DiscardNew})
		pump := Open(t, addr, 5, Connect{})
		pump.Send(Packet{Topic: "telemetry/a", Payload: "1 2 3", QoS: 1, ID: 1})
		expectHeldUp(pump)
		equal(t, "the stream", js.captured(), nil)
		js.setMaxMessages(100)
		expectAcknowledged(t, pump, 1, 1, 1)
		equal(t, "the stream", js.captured(), numbers(1, 3))
	})
}

func TestStreamAnswersOnTheResponseTopic(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, "", "")
		capture(t, s, nats.StreamConfig{})
		answers := subscribe(t, s.Connect(), "answers")
		request := at(1, "telemetry/a", "1")
		request.Props.ResponseTopic = "answers"
		equal(t, "the code", Open(t, addr, 5, Connect{}).Publish(request), 0)
		expectOnce(t, answers, []string{`{"stream":"TELEMETRY","seq":1}`})
	})
}

func TestHeldUpDeviceIsDisconnectedBeyondTheLimitOfWaitingPackets(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, "", "")
		capture(t, s, nats.StreamConfig{MaxMsgs: 1, Discard: nats.DiscardNew})
		pump := Open(t, addr, 4, Connect{})
		sendReadings(pump, 1, 1, 1)
		expectAcknowledged(t, pump, 1, 1, 1)
		sendReadings(pump, 1, 2, 1025)
		expectHeldUp(pump)
		sendReadings(pump, 1, 1026, 1026)
		pump.ExpectClosed()
	})
}

func TestReleaseThatIsRepeatedLaterStoresOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, "", "")
		js := capture(t, s, nats.StreamConfig{MaxMsgs: 1, Discard: nats.DiscardNew})
		live := subscribe(t, s.Connect(), "telemetry.>")
		pump := device(t, addr, 4, false)
		sendReadings(pump, 2, 1, 3)
		expectAcknowledged(t, pump, 2, 1, 1)
		for range 2 {
			expectHeldUp(pump)
			pump.Disconnect()
			time.Sleep(5 * time.Minute) // longer than the duplicate window
			pump = device(t, addr, 4, true)
			pump.Send(Packet{Type: PUBREL, ID: 2}, Packet{Type: PUBREL, ID: 3})
		}
		js.setMaxMessages(100)
		expectAcknowledged(t, pump, 2, 2, 3)
		equal(t, "the stream", js.captured(), numbers(1, 3))
		expectOnce(t, live, numbers(1, 3))
	})
}

func TestReadingOfADeviceThatHasLeftIsStoredAfterAShortOutage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, "", "")
		js := capture(t, s, nats.StreamConfig{MaxMsgs: 1, Discard: nats.DiscardNew})
		pump := Open(t, addr, 4, Connect{})
		sendReadings(pump, 1, 1, 3)
		expectAcknowledged(t, pump, 1, 1, 1)
		pump.Disconnect()
		time.Sleep(10 * time.Second)
		js.setMaxMessages(2)
		time.Sleep(2 * time.Minute)
		equal(t, "the stream", js.captured(), numbers(1, 2))
		equal(t, "counted", dropped(t, s, "connection_closed"), 1)
	})
}

const systemUser = `accounts { SYS { users: [{ user: admin, password: pw }] } }
system_account: SYS
`

// diagnosis returns the answer of doctor.
func diagnosis(t *testing.T, s *testcluster.Server) string {
	t.Helper()
	m, err := s.Connect(nats.UserInfo("admin", "pw")).Request("$SYS.REQ.SERVER."+s.ID()+".DOCTOR", nil, time.Minute)
	must(t, err)
	return string(m.Data)
}

func TestDoctorNamesTheStreamThatHoldsUpDevices(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, "", systemUser)
		js := capture(t, s, nats.StreamConfig{MaxMsgs: 1, Discard: nats.DiscardNew})
		pump, valve := Open(t, addr, 4, Connect{}), Open(t, addr, 5, Connect{})
		sendReadings(pump, 1, 1, 2)
		expectAcknowledged(t, pump, 1, 1, 1)
		sendReadings(valve, 1, 1, 1)
		expectHeldUp(pump)
		report := diagnosis(t, s)
		for _, text := range []string{"TELEMETRY", "holds up 2 MQTT clients", "maximum messages exceeded"} {
			equal(t, text+" in "+report, strings.Contains(report, text), true)
		}
		js.setMaxMessages(100)
		expectAcknowledged(t, pump, 1, 2, 2)
		expectAcknowledged(t, valve, 1, 1, 1)
		time.Sleep(time.Second)
		equal(t, "still named", strings.Contains(diagnosis(t, s), "holds up"), false)
	})
}

func TestSealedStreamRefuses(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, "", "")
		js := capture(t, s, nats.StreamConfig{})
		config := js.info("TELEMETRY").Config
		config.Sealed = true
		_, err := js.UpdateStream(&config)
		must(t, err)
		equal(t, "the code", Open(t, addr, 5, Connect{}).Publish(at(1, "telemetry/a", "1")), 0x83)
	})
}

func TestStreamBehindAnImportHoldsUpNoDeviceAndItsMissesAreCounted(t *testing.T) {
	const accounts = `accounts {
	  SITE { jetstream: true, users: [{ user: pump, password: pw }], exports: [{ stream: "telemetry.>" }] }
	  OFFICE { jetstream: true, users: [{ user: clerk, password: pw }]
	           imports: [{ stream: { account: SITE, subject: "telemetry.>" }, prefix: site }] }
	}`
	vnet.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		var addrs, routes []string
		for range 3 {
			routes = append(routes, c.Reserve().RouteURL())
		}
		for _, s := range c.Servers {
			config, addr := mqttConfig(t, "", "")
			addrs = append(addrs, addr)
			s.Settings = testcluster.Settings{Config: config + accounts, Routes: routes}
			s.Start()
		}
		c.AwaitMesh()
		js := streamsOf(t, c.Servers[0].Connect(nats.UserInfo("clerk", "pw")))
		config := nats.StreamConfig{Name: "TELEMETRY", Subjects: []string{"site.>"}, MaxMsgs: 1, Discard: nats.DiscardNew}
		poll.Until(t, func() error {
			_, err := js.AddStream(&config)
			return err
		})
		name := js.info("TELEMETRY").Cluster.Leader
		i := slices.IndexFunc(c.Servers, func(s *testcluster.Server) bool { return s.Name == name })
		home, other := c.Servers[i], c.Servers[(i+1)%3]
		pump, _ := openWhenReady(t, func() string { return addrs[(i+1)%3] }, 4, Connect{User: "pump", Password: "pw"})
		sendReadings(pump, 1, 1, 3)
		expectAcknowledged(t, pump, 1, 1, 3)
		time.Sleep(time.Second)
		equal(t, "counted at the full stream", dropped(t, home, "stream_refused"), 2)
		equal(t, "counted while it has a leader", dropped(t, other, "no_leader"), 0)

		home.Kill()
		time.Sleep(30 * time.Second) // for the elections of MQTT's streams
		sendReadings(pump, 1, 4, 8)
		expectAcknowledged(t, pump, 1, 4, 8)
		equal(t, "counted while it has no leader", dropped(t, other, "no_leader"), 5)
	})
}
