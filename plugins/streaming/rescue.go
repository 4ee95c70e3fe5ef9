package streaming

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

func (s *service) rescue(request streamhost.RescueRequest) ([]meta.Rescue, error) {
	server := s.recovered()
	if server == nil {
		return nil, errors.New("the server does not run NATS Streaming")
	}
	if request.Limited() {
		return nil, errors.New("a rescue of NATS Streaming cannot be limited to one group")
	}
	ctx, cancel := context.WithTimeout(s.Context, streamhost.RescueTimeout)
	defer cancel()
	return server.Rescue(ctx, request.Apply)
}
