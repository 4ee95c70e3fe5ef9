package wire

import (
	"bytes"
	"encoding/json"
	"time"
)

// AckKind is the kind of acknowledgement that a client sends for a delivery.
type AckKind uint8

// The kinds of acknowledgement, with their bodies.
const (
	AckUnknown  AckKind = iota
	Ack                 // "", "+ACK" or "+OK": the message was processed
	AckNext             // "+NXT": like Ack, followed by a pull request
	Nak                 // "-NAK": redeliver the message, optionally after a delay
	AckProgress         // "+WPI": restart the ack wait
	AckTerm             // "+TERM": never redeliver the message, optionally with a reason
)

// NakUncounted is the argument of a Nak whose delivery does not count towards max_deliver. nats-server and earlier
// releases treat it as a plain Nak.
const NakUncounted = "uncounted"

// ParseAck parses the body of an acknowledgement. argument is the text after the verb, without surrounding blanks.
func ParseAck(body []byte) (kind AckKind, argument []byte) {
	switch string(body) {
	case "", "+ACK", "+OK":
		return Ack, nil
	case "+WPI":
		return AckProgress, nil
	}
	for _, verb := range [...]struct {
		text string
		kind AckKind
	}{{"-NAK", Nak}, {"+NXT", AckNext}, {"+TERM", AckTerm}} {
		if len(body) >= len(verb.text) && string(body[:len(verb.text)]) == verb.text {
			return verb.kind, bytes.TrimSpace(body[len(verb.text):])
		}
	}
	return AckUnknown, nil
}

// ParseNakDelay parses the argument of a Nak: a JSON object with a delay in nanoseconds, or a Go duration. An invalid
// or negative delay is 0.
func ParseNakDelay(text []byte) time.Duration {
	if len(text) == 0 {
		return 0
	}
	var delay time.Duration
	if text[0] == '{' {
		var options struct {
			Delay time.Duration `json:"delay"`
		}
		if json.Unmarshal(text, &options) == nil {
			delay = options.Delay
		}
	} else if d, err := time.ParseDuration(string(text)); err == nil {
		delay = d
	}
	return max(delay, 0)
}
