package marker

import (
	"bytes"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Rules and scripts declare that they read every part, so only they know whether a result rests on the payload.
const (
	// Reply is the reply subject with which they get a marker. No real subject has a space.
	Reply = " "
	// ReadPayload is the reason with which a script rejects a marker whose payload it has read.
	ReadPayload = " payload"
	// ReadPayloadWithHeaders is ReadPayload from a script that may change headers.
	ReadPayloadWithHeaders = " payload headers"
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
	case hasSuffix(m.Reply, ".3.$FI"), hasSuffix(m.Reply, ".4.$FI"): // the end or ping of a fast batch
		return true
	case len(m.Header) == 0:
		return false
	case endsAtomicBatch(m), isKey(m.Subject) && deletes(m.Header):
		return true
	case hook == transform.OnDeliver, header.HasPrefix(m.Reply, "$JS.ACK."): // no client may use that reply subject
		_, status := header.Status(m.Header)
		return status || deletes(m.Header) || header.Has(m.Header, "Nats-Msg-Size") || clearsRetained(m.Header)
	case hook == transform.OnIngest:
		return header.HasPrefix(m.Subject, "$MQTT.rmsgs.") ||
			header.HasPrefix(m.Subject, "$MQTT.msgs.") && clearsRetained(m.Header)
	}
	return (connection == auth.MQTT || connection == auth.MQTTWS) && clearsRetained(m.Header)
}

// IsExpiry reports whether a stored message is the marker of an expired subject, and nothing else.
func IsExpiry(block, payload []byte) bool {
	return len(payload) == 0 && header.Has(block, reasonField) &&
		len(header.AppendWithout(nil, block, isProtocolField)) == 0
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

// endsAtomicBatch is false in a fast batch, which would store the message.
func endsAtomicBatch(m *transform.Message) bool {
	return string(header.Get(m.Header, "Nats-Batch-Commit")) == "eob" &&
		len(header.Get(m.Header, "Nats-Batch-Id")) > 0 && !hasSuffix(m.Reply, ".$FI")
}

// isKey reports whether a subject is that of a key, in this JetStream domain or another.
func isKey(subject []byte) bool {
	return header.HasPrefix(subject, "$KV.") ||
		header.HasPrefix(subject, "$JS.") && bytes.Contains(subject, []byte(".API.$KV."))
}

// deletes reports whether clients take a message for the deletion of a key.
func deletes(block []byte) bool {
	if operation, found := header.Lookup(block, operationField); found {
		return string(operation) == "DEL" || string(operation) == "PURGE"
	}
	reason := string(header.Get(block, reasonField))
	return reason == "MaxAge" || reason == "Purge" || reason == "Remove"
}

// clearsRetained reports whether an MQTT message has the RETAIN flag, which is a second digit after its QoS.
func clearsRetained(block []byte) bool { return len(header.Get(block, "Nmqtt-Pub")) == 2 }

func hasSuffix(name []byte, suffix string) bool { return bytes.HasSuffix(name, []byte(suffix)) }
