package pipeline

import (
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/mqttcopy"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/sdk/transform"
)

// A mask on ingest keeps data out of the store, so it also selects MQTT's copies by their original subjects. Other
// transforms do not: a rate limit would count a message twice, and a stream's schema would judge MQTT's deliveries.

// masker is a transformer that knows whether it may remove data from a message.
type masker interface{ MayMask() bool }

// MayMask reports whether the stage may remove data from headers or payloads.
func (s *Stage) MayMask() bool {
	m, ok := s.Transformer.(masker)
	return ok && m.MayMask()
}

// originsOnIngest returns nil unless m is one of MQTT's copies, and has data of its publisher.
func originsOnIngest(m *transform.Message) *otherSubjects {
	origins := origin.Of(m.Subject, nil)
	clearsRetained := len(m.Payload) == 0 && header.HasPrefix(m.Subject, mqttcopy.Retained)
	if len(origins) == 0 || clearsRetained {
		return nil
	}
	return &otherSubjects{origins: origins}
}

// masksRecord reports whether a stage sees a record of MQTT's streams as the message that it holds.
func (c *Chain) masksRecord(s *Stage, item *Item) bool {
	return c.Hook == transform.OnIngest && mqttcopy.IsInternal(item.Subject) && c.otherSubject(s, item) != nil
}
