package jetstream

import (
	"github.com/trellismq/trellis/plugins/engine"
)

// headerMarkerReason identifies a delete marker.
const headerMarkerReason = "Nats-Marker-Reason"

// Marker implements engine.Front: it makes the header of the message that takes the place of an expired one, the last
// of its subject. A marker, and a key that was purged on purpose, leave nothing behind.
func (s *stream) Marker(_, header []byte) (marker []byte, ok bool) {
	ttl := s.configuration().MarkerTTL
	if ttl <= 0 {
		return nil, false
	}
	if _, marked := headerValue(header, headerMarkerReason); marked {
		return nil, false
	}
	if operation, _ := headerValue(header, "KV-Operation"); string(operation) == "PURGE" {
		return nil, false
	}
	w := headerWriter{appendOpen(nil, nil)}
	w.add(headerMarkerReason, "MaxAge")
	w.add("Nats-TTL", ttl.String())
	w.add("Nats-Rollup", "sub")
	return w.end(), true
}

// Ready implements engine.Front.
func (s *stream) Ready(c *engine.Consumer) { s.consumers.ready(c) }

// Happened implements engine.Front.
func (s *stream) Happened(e engine.Event) {
	if e.Consumer != nil {
		s.consumers.happened(e)
		return
	}
	switch e.Kind {
	case engine.Stopped:
		s.log.Error("The stream cannot be written", "error", e.Err)
	case engine.Marked:
		if f := s.form.Load(); f.republish != nil {
			var w settled
			w.republish(s.name, f, e.Marker)
			s.send(w.out)
		}
	case engine.Resumed:
		s.log.Info("The stream can be written again")
	}
}
