package mqttcopy

import "github.com/trellismq/trellis/internal/base/header"

// KeepRecordFields returns the block that a transform made for a stored or retained copy, with exactly the fields of
// the old one on which MQTT and its streams act. The transform was written for the application's streams.
func KeepRecordFields(old, changed []byte) []byte {
	w := header.New(nil)
	w.Copy(old, func(name []byte) bool { return !isRecordField(name) })
	w.Copy(changed, isRecordField)
	return w.End()
}

// isRecordField is false for the fields with the publisher's data, which a mask must be able to remove.
func isRecordField(name []byte) bool {
	isProperty := header.HasPrefix(name,
		"Nmqtt-User-Property", "Nmqtt-Correlation-Data", "Nmqtt-Response-Topic", "Nmqtt-Payload-Format", "Nmqtt-Exact-")
	return !isProperty && header.HasPrefix(name, "Nmqtt-", "Nats-")
}
