//go:build integration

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
		must(t, pub.Conn.Close())
		sub.Receive("orders/new", maskedOrder)
		sub.Receive("orders/will", maskedOrder)

		s.Stop()
		equal(t, "the masked message is on the disk", onDisk(t, dir, maskedOrder), true)
		equal(t, "the original is on the disk", onDisk(t, dir, cardNumber), false)
	})
}

func TestFilterOnIngestTakesNoMessageFromAQoS1Subscriber(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, addr := startWithTransforms(t, `{ name: filter, driver: scripted, on: ingest, subjects: a }`, "")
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
		for hook, qos := range map[string]byte{"ingest": 1, "publish": 2} {
			filter := `{ name: f, driver: rule, subjects: a, config: {rules: [{drop: true}]}, on: ` + hook + ` }`
			s, addr := startWithTransforms(t, filter, "")
			dir := s.Node().Options().JetStream.StoreDir
			Open(t, addr, 5, Connect{}).Publish(retainedAt(qos, "a", plainOrder))
			s.Stop()
			equal(t, hook+": warnings", s.Log.Count("keep the original"), 1)
			equal(t, hook+": the original is on the disk", onDisk(t, dir, cardNumber), true)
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

func TestStartWarnsOfWhatIsStoredBeforeAMask(t *testing.T) {
	vnet.Test(t, testStartWarnsOfWhatIsStoredBeforeAMask)
}

func testStartWarnsOfWhatIsStoredBeforeAMask(t *testing.T) {
	for _, c := range []struct {
		hook, options string
		qos2, all     int
	}{
		{"ingest", "", 0, 1},
		{"ingest", "reject_qos2_publish: true", 0, 1},
		{"publish", "", 1, 0},
		{"publish", "reject_qos2_publish: true", 0, 0},
		{"deliver", "", 0, 0},
	} {
		config, _ := mqttConfig(t, "", c.options)
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		startScripted(s, config+"transforms: [{ name: mask, driver: scripted, subjects: a, on: "+c.hook+" }]")
		got := []int{s.Log.Count("copies of QoS 2 messages"), s.Log.Count("copies of messages")}
		equal(t, fmt.Sprint("warnings for ", c), got, []int{c.qos2, c.all})
		s.Stop()
	}
}
