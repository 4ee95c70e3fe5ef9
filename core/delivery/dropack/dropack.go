package dropack

import (
	"encoding/json"

	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// Stream is the stream that would have acknowledged a message. The zero value stands for none.
type Stream struct {
	Name   string `json:"stream"`
	Domain string `json:"domain,omitempty"`
}

// Directory returns the stream of an account that captures a subject, unless that stream sends no acknowledgements.
type Directory func(account string, subject []byte) Stream

// Answer returns the body of the response to m, which the transform named by has dropped.
func (s Stream) Answer(by string, m *transform.Message) []byte {
	if r, refused := s.Refusal(by, m); refused {
		return rejection.AppendAck(nil, r.Error(), r.Kind)
	}
	return s.Ack(by)
}

// Ack returns the acknowledgement of a message that the transform named by has dropped.
func (s Stream) Ack(by string) []byte {
	ack, _ := json.Marshal(struct { // these types always encode
		Stream
		Sequence  uint64 `json:"seq"`
		DroppedBy string `json:"dropped_by"`
	}{Stream: s, DroppedBy: by})
	return ack
}

// Refusal returns the rejection of a dropped message whose acknowledgement would report a false success.
func (s Stream) Refusal(by string, m *transform.Message) (r rejection.Rejection, refused bool) {
	what := s.mustStore(m)
	if what == "" {
		return r, false
	}
	return rejection.Refused.Because("the message was dropped, but " + what + " must be stored").At(by), true
}

// mustStore names the kind of a message whose publisher relies on its effect, or returns "".
func (s Stream) mustStore(m *transform.Message) string {
	switch {
	case marker.IsKey(m.Subject):
		return "a write to a bucket"
	case header.HasPrefix(m.Subject, "$O."):
		return "a write to an object store"
	case header.HasPrefix(m.Subject, mqttcopy.Internal) && !header.HasPrefix(m.Subject, mqttcopy.Messages):
		return "the state of MQTT"
	case len(header.Get(m.Header, "Nats-Batch-Id")) > 0, marker.FastBatchTokens(string(m.Reply)) != "":
		return "a message of a batch"
	}
	// This is the only expectation that can be checked without storing the message.
	if expected := header.Get(m.Header, "Nats-Expected-Stream"); len(expected) > 0 && string(expected) != s.Name {
		return "a message that expects another stream"
	}
	for _, name := range effectFields {
		if len(header.Get(m.Header, name)) > 0 {
			return "a message with " + name
		}
	}
	return ""
}

// effectFields make an acknowledgement say something about other messages of the stream.
var effectFields = []string{
	"Nats-Expected-Last-Sequence", "Nats-Expected-Last-Subject-Sequence", "Nats-Expected-Last-Msg-Id",
	"Nats-Rollup", "Nats-Incr", "Nats-Schedule-Next",
}
