package node

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/internal/replication/meta"
)

// StreamingRescueVerb is [RescueVerb] for a NATS Streaming cluster. In its response Stream is a channel, or empty for
// the registry.
const StreamingRescueVerb = "STREAMING.RESCUE"

func (s streamingService) rescue(request RescueRequest) (any, error) {
	server := s.streaming.server.Load()
	if server == nil {
		return nil, errors.New("the server does not run NATS Streaming")
	}
	ctx, cancel := context.WithTimeout(s.ctx, rescueTimeout)
	defer cancel()
	lost, err := server.Rescue(ctx, request.Apply)
	groups := make([]meta.Rescue, len(lost))
	for i, r := range lost {
		groups[i] = meta.Rescue{Stream: r.Channel, From: r.From, Offline: r.Offline, Done: r.Done}
		if r.Err != nil {
			groups[i].Error = r.Err.Error()
		}
	}
	return groups, err
}
