//go:build integration

package mqtt

import (
	"bytes"
	"context"
	"testing"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// words is a transform that makes a message of each word, and so drops an empty message.
type words struct{ scripted }

func (words) Describe() transform.Description {
	return transform.Description{
		Name: "words", Options: option.NewTable(), Hooks: transform.OnPublish | transform.OnIngest,
		Reads: transform.Payload, Writes: transform.Payload, Expansion: 3,
	}
}

func (d words) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return d, nil
}

func (words) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		var parts []transform.Change
		for word := range bytes.FieldsSeq(m.Payload) {
			parts = append(parts, transform.Change{}.WithPayload(word))
		}
		answer.Replace(parts...)
	}
	return nil
}

func TestAcknowledgementCoversAllParts(t *testing.T) {
	vnet.Test(t, testAcknowledgementCoversAllParts)
}

func testAcknowledgementCoversAllParts(t *testing.T) {
	_, addr := startWithTransforms(t, `
		{ name: early, driver: words, on: publish, subjects: early }
		{ name: judge, driver: scripted, on: publish, subjects: early }
		{ name: late, driver: words, on: ingest, subjects: "$MQTT.msgs.late" }`, "")
	pub, c := Open(t, addr, 4, persistent("publisher")), Open(t, addr, 4, Connect{})
	c.Subscribe("+", 1)
	equal(t, "code", Open(t, addr, 5, Connect{}).Publish(at(1, "early", "0 reject")), 0x87)
	for _, qos := range []byte{1, 2} {
		pub.Publish(at(qos, "early", "1 2"))
		pub.Publish(at(qos, "late", "3 4"))
		c.Receive("early", "[1]")
		c.Receive("early", "[2]")
		c.Receive("late", "3")
		c.Receive("late", "4")
	}
}

func TestClearingARetainedMessagePassesTransformsOfPayloads(t *testing.T) {
	vnet.Test(t, testClearingARetainedMessagePassesTransformsOfPayloads)
}

func testClearingARetainedMessagePassesTransformsOfPayloads(t *testing.T) {
	_, addr := startWithTransforms(t, `
		{ name: words, driver: words, on: [publish, ingest], subjects: [a, "$MQTT.rmsgs.>", "$MQTT.msgs.>"] }`, "")
	c := Open(t, addr, 5, Connect{})
	c.Publish(retainedAt(1, "a", "old"))
	equal(t, "code", c.Publish(retainedAt(1, "a", "")), 0)
	c.Subscribe("a", 1)
	Open(t, addr, 5, Connect{}).Publish(at(1, "a", "new"))
	c.Receive("a", "new")
}
