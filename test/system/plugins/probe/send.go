package probe

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/trellismq/trellis/sdk/transform"
)

// Order is the payload of a message on a subject below "send.". It says what the probe publishes about that message,
// and what it then does with it.
type Order struct {
	Verdict string    `json:"verdict"` // drop, reject or fail; anything else keeps it
	Publish []Message `json:"publish"`
}

// Message is a message that the probe publishes.
type Message struct {
	Subject string            `json:"subject"`
	Headers map[string]string `json:"headers"`
	Payload string            `json:"payload"`
	QoS     uint8             `json:"qos"`
	Retain  bool              `json:"retain"`
}

// obey carries out the order in message n of a batch.
func obey(n int, payload []byte, answer *transform.Answer) error {
	var order Order
	if err := json.Unmarshal(payload, &order); err != nil {
		answer.Skip()
		return err
	}
	for _, m := range order.Publish {
		answer.Publish(n, transform.Publication{
			Subject: []byte(m.Subject), Header: m.block(), Payload: []byte(m.Payload), QoS: m.QoS, Retain: m.Retain,
		})
	}
	switch order.Verdict {
	case "drop":
		answer.Drop()
	case "reject":
		answer.Reject("as ordered")
	case "fail":
		answer.Skip()
		return errFailed
	default:
		answer.Keep()
	}
	return nil
}

var errFailed = errors.New("failed as ordered")

func (m *Message) block() []byte {
	if len(m.Headers) == 0 {
		return nil
	}
	var block strings.Builder
	block.WriteString("NATS/1.0\r\n")
	for name, value := range m.Headers {
		block.WriteString(name + ": " + value + "\r\n")
	}
	return []byte(block.String() + "\r\n")
}
