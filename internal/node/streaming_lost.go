package node

import (
	"errors"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/monitor"
)

// StreamingLostVerb declares the unavailable messages of a channel lost. It takes a [StreamingLostRequest], and
// responds with an engine.DeclarationResult.
const StreamingLostVerb = "STREAMING.LOST"

// StreamingLostRequest is the request of [StreamingLostVerb].
type StreamingLostRequest struct {
	Channel string `json:"channel"`
	engine.Declaration
}

func (s streamingService) declareLost(request StreamingLostRequest) (any, error) {
	server := s.streaming.recovered()
	if server == nil {
		return nil, errors.New("the server does not run NATS Streaming")
	}
	return server.DeclareLost(s.ctx, request.Channel, request.Declaration)
}

func (s streamingService) warnings() (warnings []monitor.HealthError) {
	if server := s.streaming.recovered(); server != nil {
		for _, text := range server.Warnings() {
			warnings = append(warnings, monitor.HealthError{Type: monitor.HealthStream, Error: text, Warning: true})
		}
	}
	return warnings
}
