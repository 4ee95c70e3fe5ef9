package node

import (
	"context"
	"errors"
)

// StreamingRescueVerb is [RescueVerb] for a NATS Streaming cluster. In its response Stream is a channel, or empty for
// the registry.
const StreamingRescueVerb = "STREAMING.RESCUE"

func (s streamingService) rescue(request RescueRequest) (any, error) {
	server := s.streaming.recovered()
	if server == nil {
		return nil, errors.New("the server does not run NATS Streaming")
	}
	ctx, cancel := context.WithTimeout(s.ctx, rescueTimeout)
	defer cancel()
	return server.Rescue(ctx, request.Apply)
}
