package rights

import (
	"bytes"
	"encoding/json"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/metakey"
)

// IsConsumerRequest reports whether a subject is that of a request to create or update a consumer.
func IsConsumerRequest(name []byte) bool {
	_, _, found := cutConsumerRequest(name)
	return found
}

// cutConsumerRequest returns what precedes and follows the operation in the subject of a request to create or update a
// consumer. Any prefix counts, since another import or server may still rename it.
func cutConsumerRequest(name []byte) (prefix, arguments []byte, found bool) {
	prefix, arguments, found = bytes.Cut(name, []byte("CONSUMER.CREATE."))
	if !found {
		prefix, arguments, found = bytes.Cut(name, []byte("CONSUMER.DURABLE.CREATE."))
	}
	return prefix, arguments, found
}

// RepublishRequests takes the subject of a request for a consumer. It returns the patterns in the same API that each
// suffice to have a stream republish on any subject: to create any stream, and to update the consumer's.
func RepublishRequests(name []byte) []string {
	prefix, arguments, _ := cutConsumerRequest(name)
	patterns := []string{string(prefix) + "STREAM.CREATE.*"}
	if stream, _, _ := bytes.Cut(arguments, []byte(".")); len(stream) > 0 {
		patterns = append(patterns, string(prefix)+"STREAM.UPDATE."+string(stream))
	}
	return patterns
}

// ConsumerDestinations returns the subjects that a request for a consumer names. forwards is a pattern.
func ConsumerDestinations(body []byte) (deliveries, deadLetters []byte, forwards string) {
	var request struct {
		Config struct {
			DeliverSubject string `json:"deliver_subject"`
			Metadata       map[string]string
		}
	}
	_ = json.NewDecoder(bytes.NewReader(body)).Decode(&request) // JetStream reports a malformed request
	c := &request.Config
	forwards = forward.Pattern(c.Metadata[metakey.Forward])
	return []byte(c.DeliverSubject), []byte(c.Metadata[metakey.DeadLetter]), forwards
}

// AddTo returns a copy of a request's header block with the rights. If they do not fit or have no written form, it
// keeps only those that the request itself calls for. maxPayload is the limit for header and body, negative for
// none.
func (s Set) AddTo(name, block, body []byte, maxPayload int64) []byte {
	room := MaxSize
	if maxPayload >= 0 {
		room = min(room, int(maxPayload)-len(block)-len(body)-len(Field)-header.SetOverhead)
	}
	value := s.String()
	if len(value) > room || len(s.topics) > 0 {
		deliveries, deadLetters, forwards := ConsumerDestinations(body)
		needed := append(RepublishRequests(name), string(deliveries), string(deadLetters), forwards)
		value = s.Only(needed...).String()
	}
	return header.AppendSet(nil, block, Field, []byte(value))
}
