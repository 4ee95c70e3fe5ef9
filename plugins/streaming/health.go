package streaming

import (
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Health implements streamhost.Streaming.
func (s *service) Health() error {
	server := s.server.Load()
	if server == nil {
		return new(diagnosis.Wait("its start", "has not started", "Ask again."))
	}
	if node := server.Node(); node != nil {
		return node.Health()
	}
	return nil
}

// Streams implements streamhost.Streaming.
func (s *service) Streams() []*engine.Stream {
	if server := s.server.Load(); server != nil {
		return server.Streams()
	}
	return nil
}
