package streaming

import (
	"errors"

	"github.com/trellismq/trellis/internal/streams/streamhost"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/monitor"
)

func (s *service) declareLost(request streamhost.StreamingLostRequest) (engine.DeclarationResult, error) {
	server := s.recovered()
	if server == nil {
		return engine.DeclarationResult{}, errors.New("the server does not run NATS Streaming")
	}
	return server.DeclareLost(s.Context, request.Channel, request.Declaration)
}

func (s *service) warnings() (warnings []monitor.HealthError) {
	if server := s.recovered(); server != nil {
		for _, text := range server.Warnings() {
			warnings = append(warnings, monitor.HealthError{Type: monitor.HealthStream, Error: text, Warning: true})
		}
	}
	return warnings
}
