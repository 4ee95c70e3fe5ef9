package mqttcopy

import (
	"encoding/json"

	"github.com/trellismq/trellis/internal/base/header"
)

// Sessions begins the subjects of the records of sessions.
const Sessions = "$MQTT.sess."

// Fields of a message below [Held] that has passed its publish transforms. No reader passes on a field that begins with
// "Nats-".
const (
	ResultField = "Nats-Mqtt-Result" // has the subject that the transforms have left
	PartsField  = "Nats-Mqtt-Parts"  // says that the payload is a list of their results
)

// IsRecord reports whether a subject is one under which MQTT stores messages inside a record of its own.
func IsRecord(name []byte) bool { return header.HasPrefix(name, Sessions, Held, Outgoing) }

// record is the part of a session's record, or of the results of a held message, that names subjects.
type record struct {
	Will     will      `json:"will"`
	OpenWill will      `json:"open_will"`
	Parts    []encoded `json:"parts"`
}

type will struct {
	Messages []struct {
		Subject string `json:"subject"`
	} `json:"msgs"`
	Publications []struct {
		Messages []encoded `json:"msgs"`
	} `json:"publications"`
}

type encoded struct {
	Subject []byte `json:"subject"`
}

// InRecord returns the subjects of the messages inside a stored message: a session's wills, or the message of a QoS 2
// exchange. It returns nil for any other.
func InRecord(name, block, body []byte) (subjects [][]byte) {
	if !IsRecord(name) {
		return nil
	}
	for _, field := range []string{SubjectField, ResultField} {
		if value := header.Get(block, field); len(value) > 0 {
			subjects = append(subjects, value)
		}
	}
	if !header.HasPrefix(name, Sessions) && !header.Has(block, PartsField) {
		return subjects
	}
	var r record
	_ = json.Unmarshal(body, &r) // MQTT has not written a record that fails
	others := r.Parts
	for _, w := range []will{r.Will, r.OpenWill} {
		for _, m := range w.Messages {
			subjects = append(subjects, []byte(m.Subject))
		}
		for _, p := range w.Publications {
			others = append(others, p.Messages...)
		}
	}
	for _, m := range others {
		subjects = append(subjects, m.Subject)
	}
	return subjects
}
