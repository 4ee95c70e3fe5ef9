package streaming

import (
	"errors"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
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
