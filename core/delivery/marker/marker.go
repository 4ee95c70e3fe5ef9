package marker

import (
	"bytes"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Rules and scripts declare that they read every part, so only they know whether a result rests on the payload.
const (
	// Reply is the reply subject with which they get a marker, and makes an empty message one.
	// No real subject has a space. With a payload it makes a probe, which a script rejects if it reads any part.
	Reply = " "
	// ReadPayload begins the reason with which a script rejects a marker whose payload it has read. The parts that its
	// bytecode reads or sets follow, as in "publisher? headers=".
	ReadPayload = " payload"
)

const (
	operationField = "KV-Operation"
	reasonField    = "Nats-Marker-Reason"
)

// Is reports whether m is a marker at a hook. connection is the type of the publisher's connection.
func Is(hook transform.Hooks, connection auth.ConnectionType, m *transform.Message) bool {
	switch {
	case len(m.Payload) > 0:
		return false
	case EndsBatch(m.Reply, m.Header), string(m.Reply) == Reply:
		return true
	case len(m.Header) == 0:
		return false
	case IsKey(m.Subject) && DeletesOneKey(m.Header), CancelsSchedule(m.Reply, m.Header):
		return true
	case IsDelivery(hook, m):
		_, status := header.Status(m.Header)
		return status || Deletes(m.Header) || header.Has(m.Header, "Nats-Msg-Size") || clearsRetained(m.Header) ||
			endsSchedule(m.Header)
	case hook == transform.OnIngest:
		return header.HasPrefix(m.Subject, "$MQTT.rmsgs.") ||
			header.HasPrefix(m.Subject, "$MQTT.msgs.") && clearsRetained(m.Header)
	}
	return (connection == auth.MQTT || connection == auth.MQTTWS) && clearsRetained(m.Header)
}

// IsDelivery reports whether m is on its way to a reader. No client may use the reply subject of a consumer.
func IsDelivery(hook transform.Hooks, m *transform.Message) bool {
	return hook == transform.OnDeliver || header.HasPrefix(m.Reply, "$JS.ACK.")
}

// WithFields returns a marker's header block with the application's fields replaced by those of another block.
func WithFields(block, other []byte) []byte {
	w := header.New(nil)
	if status, ok := header.Status(block); ok {
		w = header.NewStatus(nil, string(status))
	}
	w.Copy(block, func(name []byte) bool { return !isProtocolField(name) })
	w.Copy(other, isProtocolField)
	return w.End()
}

func isProtocolField(name []byte) bool {
	return header.HasPrefix(name, "Nats-", "Nmqtt-Pub", "Nmqtt-R") || string(name) == operationField
}

// EndsBatch reports whether an empty message is the end of an atomic batch, or the end or ping of a fast one. No stream
// stores it.
func EndsBatch(reply, block []byte) bool {
	if hasSuffix(reply, ".$FI") {
		return hasSuffix(reply, ".3.$FI") || hasSuffix(reply, ".4.$FI")
	}
	return string(header.Get(block, "Nats-Batch-Commit")) == "eob" && len(header.Get(block, "Nats-Batch-Id")) > 0
}

// FastBatchTokens returns the end of a reply subject that makes its message part of a fast batch, with the dot before
// it, or "". A subject that replaces the reply subject must end likewise.
func FastBatchTokens(reply string) string {
	if !strings.HasSuffix(reply, ".$FI") {
		return ""
	}
	tokens := 6 // ID, ack interval, gap mode, sequence, operation and suffix
	if dots := strings.Count(reply, "."); dots < tokens {
		tokens = min(dots, 2) // malformed, also after another prefix, and the same to EndsBatch
	}
	start := len(reply)
	for range tokens {
		start = strings.LastIndexByte(reply[:start], '.')
	}
	return reply[start:]
}

// CancelsSchedule reports whether an empty message asks a stream to end a schedule. The last message that a schedule
// produces has the same fields, but is no request.
func CancelsSchedule(reply, block []byte) bool {
	return len(reply) > 0 && !header.HasPrefix(reply, "$JS.ACK.") && endsSchedule(block) &&
		!header.Has(block, "Nats-Schedule") && !header.Has(block, "Nats-Rollup")
}

func endsSchedule(block []byte) bool {
	return string(header.Get(block, "Nats-Schedule-Next")) == "purge" && len(header.Get(block, "Nats-Scheduler")) > 0
}

// DeletesOneKey reports whether an empty message with this header block is a marker if it goes to a key.
func DeletesOneKey(block []byte) bool {
	return Deletes(block) && !bytes.EqualFold(header.Get(block, "Nats-Rollup"), []byte("all"))
}

// IsKey reports whether a subject is that of a key, in this JetStream domain or another.
func IsKey(subject []byte) bool {
	return header.HasPrefix(subject, "$KV.") ||
		header.HasPrefix(subject, "$JS.") && bytes.Contains(subject, []byte(".API.$KV."))
}

// Deletes reports whether clients take a message for the deletion of a key.
func Deletes(block []byte) bool {
	if operation, found := header.Lookup(block, operationField); found {
		return string(operation) == "DEL" || string(operation) == "PURGE"
	}
	reason := string(header.Get(block, reasonField))
	return reason == "MaxAge" || reason == "Purge" || reason == "Remove"
}

// clearsRetained reports whether an MQTT message has the RETAIN flag, as a second digit after its QoS or as a field.
func clearsRetained(block []byte) bool {
	qos := header.Get(block, "Nmqtt-Pub")
	return len(qos) == 2 || len(qos) == 1 && header.Has(block, "Nmqtt-Retain")
}

func hasSuffix(name []byte, suffix string) bool { return bytes.HasSuffix(name, []byte(suffix)) }
