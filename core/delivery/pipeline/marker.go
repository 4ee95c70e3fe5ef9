package pipeline

import (
	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/sdk/transform"
)

// markerHandler is a transformer that has another for markers, which gets whole messages.
type markerHandler interface {
	// ForMarkers returns nil if markers are ordinary messages to the transformer.
	ForMarkers() transform.Transformer
}

// ForMarkers returns the stage to call in place of s with a batch of markers.
func (s *Stage) ForMarkers() *Stage {
	handler, ok := s.Transformer.(markerHandler)
	if !ok {
		return s
	}
	variant := *s
	variant.Transformer = handler.ForMarkers()
	if variant.Transformer == nil {
		return s
	}
	variant.Reads |= transform.Subject | transform.Reply | transform.Header | transform.Payload
	return &variant
}

func (r *Run) isMarker(item int) bool {
	m := &r.items[item].Message
	return len(m.Payload) == 0 && r.chain.isMarker(m)
}

func (c *Chain) isMarker(m *transform.Message) bool {
	return marker.Is(c.Hook, c.Connection, m) || c.ToBucket && marker.DeletesOneKey(m.Header)
}
