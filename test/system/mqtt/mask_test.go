package mqtt

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// cardMask also changes the subject and the fields that MQTT's records need.
const cardMask = `{ name: mask, driver: rule, on: ingest, subjects: ["orders.>", "spBv1//0.>"], config: { rules: [{
	payload: 'json.with({"card": "****"})', subject: '"orders.masked"', headers: { Nats-Expected-Stream: '"ORDERS"' }
	remove_headers: [Card, Nmqtt-Pub, Nmqtt-RFlags, Nmqtt-RTopic]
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

func TestMaskOnIngestKeepsOriginalsOffTheDisk(t *testing.T) {
	vnet.Test(t, testMaskOnIngestKeepsOriginalsOffTheDisk)
}

func testMaskOnIngestKeepsOriginalsOffTheDisk(t *testing.T) {
	s, addr := startWithTransforms(t, cardMask, "")
	dir := s.Node().Options().JetStream.StoreDir
	offline := Open(t, addr, 5, persistent("offline"))
	offline.Subscribe("orders/+", 1)
	offline.Disconnect()
	live, stored := Open(t, addr, 5, Connect{}), Open(t, addr, 5, Connect{})
	live.Subscribe("orders/new", 0)
	stored.Subscribe("orders/+", 1)

	pub := Open(t, addr, 5, Connect{Will: new(retainedAt(1, "orders/will", plainOrder))})
	order := retainedAt(1, "orders/new", plainOrder)
	order.Props.User = []User{{Key: "Card", Value: cardNumber}}
	equal(t, "code", pub.Publish(order), 0)
	equal(t, "code", pub.Publish(at(1, "spBv1.0/g/NBIRTH/n", plainOrder)), 0)
	must(t, pub.Conn.Close())
	live.Receive("orders/new", plainOrder)
	stored.Receive("orders/new", maskedOrder)
	stored.Receive("orders/will", maskedOrder)

	s.Stop()
	equal(t, "the masked message is on the disk", onDisk(t, dir, maskedOrder), true)
	equal(t, "the original is on the disk", onDisk(t, dir, cardNumber), false)
	s.Start()
	Open(t, addr, 5, persistent("offline")).Receive("orders/new", maskedOrder)
	c := Open(t, addr, 5, Connect{})
	for _, topic := range []string{"orders/new", "orders/will", "$sparkplug/certificates/spBv1.0/g/NBIRTH/n"} {
		c.Subscribe(topic, 0)
		equal(t, "RETAIN", c.Receive(topic, maskedOrder).Retain, true)
	}

	c = Open(t, addr, 5, Connect{})
	equal(t, "code of clearing", c.Publish(retainedAt(1, "orders/new", "")), 0)
	c.Subscribe("orders/new", 0)
	Open(t, addr, 5, Connect{}).Publish(at(0, "orders/new", "first"))
	c.Receive("orders/new", "first")
}

func TestExchangeEndsIfAMaskOnIngestRefusesTheCopy(t *testing.T) {
	vnet.Test(t, testExchangeEndsIfAMaskOnIngestRefusesTheCopy)
}

func testExchangeEndsIfAMaskOnIngestRefusesTheCopy(t *testing.T) {
	s, addr := startWithTransforms(t, `{ name: mask, driver: scripted, on: ingest, subjects: a }`, "")
	c := Open(t, addr, 5, Connect{})
	c.Subscribe("#", 2)
	for _, level := range []byte{4, 5} {
		pub := Open(t, addr, level, persistent(fmt.Sprint("publisher", level)))
		for _, qos := range []byte{1, 2} {
			equal(t, "code of a drop", pub.Publish(retainedAt(qos, "a", "drop")), 0)
			code := pub.Publish(retainedAt(qos, "a", "reject"))
			equal(t, "a rejection is reported", code == 0x80, level == 5 && qos == 1)
			pub.Publish(at(qos, "a", "once"))
			equal(t, "QoS", c.Receive("a", "[once]").QoS, qos)
		}
	}
	s.Log.Await("rejected by mask")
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
	equal(t, "warnings", s.Log.Count("cannot keep data out"), 0)
}

func TestStartWarnsOfWhatIsStoredBeforeAMask(t *testing.T) {
	vnet.Test(t, testStartWarnsOfWhatIsStoredBeforeAMask)
}

func testStartWarnsOfWhatIsStoredBeforeAMask(t *testing.T) {
	for _, c := range []struct {
		hook, options string
		qos2, wills   int
	}{
		{"ingest", "", 1, 1},
		{"ingest", "reject_qos2_publish: true", 0, 1},
		{"publish", "", 1, 0},
		{"publish", "reject_qos2_publish: true", 0, 0},
		{"deliver", "", 0, 0},
	} {
		config, _ := mqttConfig(t, "", c.options)
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		startScripted(s, config+"transforms: [{ name: mask, driver: scripted, subjects: a, on: "+c.hook+" }]")
		got := []int{s.Log.Count("MQTT's QoS 2 messages"), s.Log.Count("MQTT's delayed wills")}
		equal(t, fmt.Sprint("warnings for ", c), got, []int{c.qos2, c.wills})
		s.Stop()
	}
}
