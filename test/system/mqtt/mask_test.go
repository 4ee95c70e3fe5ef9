//go:build integration

package mqtt

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

const cardMask = `{ name: mask, driver: rule, on: publish, subjects: "orders.>", config: { rules: [{
	payload: 'json.with({"card": "****"})'
}] } }`

const (
	cardNumber  = "4111-1111-1111"
	plainOrder  = `{"card":"` + cardNumber + `"}`
	maskedOrder = `{"card":"****"}`
)

// onDisk reports whether a file below dir contains a text.
func onDisk(t *testing.T, dir, text string) (found bool) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		found = found || bytes.Contains(content, []byte(text))
		return err
	}))
	return found
}

func TestMaskOnPublishKeepsOriginalsOffTheDisk(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, cardMask, "")
		dir := s.Node().Options().JetStream.StoreDir
		sub := Open(t, addr, 5, Connect{})
		sub.Subscribe("orders/+", 1)
		pub := Open(t, addr, 5, Connect{Will: new(retainedAt(1, "orders/will", plainOrder))})
		equal(t, "code", pub.Publish(retainedAt(1, "orders/new", plainOrder)), 0)
		equal(t, "code", pub.Publish(at(2, "orders/once", plainOrder)), 0)
		must(t, pub.Conn.Close())
		sub.Receive("orders/new", maskedOrder)
		sub.Receive("orders/once", maskedOrder)
		sub.Receive("orders/will", maskedOrder)

		s.Stop()
		equal(t, "the masked message is on the disk", onDisk(t, dir, maskedOrder), true)
		equal(t, "the original is on the disk", onDisk(t, dir, cardNumber), false)
	})
}

func TestFilterOnIngestTakesNoMessageFromAQoS1Subscriber(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, addr := startWithTransforms(t, `{ name: filter, driver: scripted, on: ingest, subjects: a
			except: "$MQTT.>" }`, "")
		sub := Open(t, addr, 5, Connect{})
		sub.Subscribe("a", 1)
		pub := Open(t, addr, 5, Connect{})
		for _, payload := range []string{"drop", "reject", "change"} {
			equal(t, "code", pub.Publish(retainedAt(1, "a", payload)), 0)
			equal(t, "QoS", sub.Receive("a", payload).QoS, 1)
		}
	})
}

func TestStartWarnsOfAFilterWhoseDroppedMessagesReachTheDisk(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		for hook, warnings := range map[string]int{"ingest": 1, "publish": 0} {
			filter := `{ name: f, driver: rule, subjects: a, config: {rules: [{drop: true}]}, on: ` + hook + ` }`
			s, addr := startWithTransforms(t, filter, "")
			dir := s.Node().Options().JetStream.StoreDir
			Open(t, addr, 5, Connect{}).Publish(retainedAt(2, "a", plainOrder))
			s.Stop()
			equal(t, hook+": warnings", s.Log.Count("keep the original"), warnings)
			equal(t, hook+": the original is on the disk", onDisk(t, dir, cardNumber), warnings > 0)
		}
	})
}

func TestRateLimitOnIngestDoesNotCountCopies(t *testing.T) {
	vnet.Test(t, testRateLimitOnIngestDoesNotCountCopies)
}

func testRateLimitOnIngestDoesNotCountCopies(t *testing.T) {
	s, addr := startWithTransforms(t, `{ name: l, driver: ratelimit, on: ingest, subjects: a, config: {rate: 1} }`, "")
	c := Open(t, addr, 5, Connect{})
	for range 5 {
		equal(t, "code", c.Publish(retainedAt(1, "a", "x")), 0)
	}
	equal(t, "warnings", s.Log.Count("keep the original"), 0)
}

func TestHeldMessagePassesItsTransformsOnceAcrossARestart(t *testing.T) {
	const chain = `{ name: split, driver: words, on: publish, subjects: "telemetry.>" }
	               { name: wrap, driver: scripted, on: publish, subjects: "telemetry.>" }`
	for payload, want := range map[string][]string{"a": {"[a]"}, "a drop b": {"[a]", "[b]"}, "drop": nil} {
		t.Run(payload, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s, addr := startWithTransforms(t, chain, "")
				capture(t, s, nats.StreamConfig{})
				session := Connect{ID: "pump", Resume: true, Props: Properties{SessionExpiryInterval: new(uint32(3600))}}
				pump := Open(t, addr, 5, session)
				properties := Properties{ContentType: "text/plain", User: []User{{Key: "k", Value: "v"}}}
				pump.Send(Packet{Topic: "telemetry/a", Payload: payload, QoS: 2, ID: 1, Props: properties})
				equal(t, "the code of PUBREC", pump.Expect(PUBREC).Code, 0)
				s.Stop()
				s.Start()

				nc := s.Connect()
				live := subscribe(t, nc, "telemetry.>")
				reader := Open(t, addr, 5, Connect{})
				reader.Subscribe("telemetry/#", 1)
				pump = Open(t, addr, 5, session)
				pump.Send(Packet{Type: PUBREL, ID: 1})
				equal(t, "the code of PUBCOMP", pump.Expect(PUBCOMP).Code, 0)
				expectOnce(t, live, want)
				for _, part := range want {
					p := reader.Receive("telemetry/a", part)
					equal(t, "QoS and properties", []any{p.QoS, p.Props.ContentType, p.Props.User},
						[]any{byte(1), properties.ContentType, properties.User})
				}
				js, err := nc.JetStream()
				must(t, err)
				name, err := js.StreamNameBySubject("telemetry.a")
				must(t, err)
				info, err := js.StreamInfo(name)
				must(t, err)
				equal(t, "stored", int(info.State.Msgs), len(want))
			})
		})
	}
}

func TestMaskedMessageThatIsRefusedFreesItsIdentifier(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithTransforms(t, `{ name: wrap, driver: scripted, on: publish, subjects: a }`, "")
		live := subscribe(t, s.Connect(), "a")
		pump := Open(t, addr, 5, Connect{})
		pump.Send(Packet{Topic: "a", Payload: "reject", QoS: 2, ID: 1})
		equal(t, "the code", pump.Expect(PUBREC).Code, 0x87)
		pump.Send(Packet{Topic: "a", Payload: "1", QoS: 2, ID: 1}, Packet{Topic: "a", Payload: "1", QoS: 2, ID: 1})
		equal(t, "the codes", []byte{pump.Expect(PUBREC).Code, pump.Expect(PUBREC).Code}, []byte{0, 0})
		pump.Send(Packet{Type: PUBREL, ID: 1})
		pump.Expect(PUBCOMP)
		expectOnce(t, live, []string{"[1]"})

		old := Open(t, addr, 4, Connect{})
		old.Publish(at(2, "a", "reject"))
		old.Publish(at(2, "a", "2"))
		expectOnce(t, live, []string{"[2]"})
	})
}
