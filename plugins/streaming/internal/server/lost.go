package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Streams returns the streams of the channels and the registry on this server.
func (s *Server) Streams() []*engine.Stream {
	if e := s.engine.Load(); e != nil {
		return e.StreamsOfKind(store.Kind)
	}
	return nil
}

// Warnings describes the messages that cannot be read.
func (s *Server) Warnings() (warnings []string) {
	for _, stream := range s.Streams() {
		name := stream.Name()
		for _, text := range stream.Warnings() {
			warnings = append(warnings, fmt.Sprintf("NATS Streaming %s %q: %s", name.Account, name.Stream, text))
		}
	}
	slices.Sort(warnings)
	return warnings
}

// DeclareLost is engine.Stream.DeclareLost for a channel. In a cluster, this server must lead the channel.
func (s *Server) DeclareLost(
	ctx context.Context, channel string, d engine.Declaration,
) (engine.DeclarationResult, error) {
	name := store.ChannelName(channel)
	found := slices.DeleteFunc(s.Streams(), func(stream *engine.Stream) bool { return stream.Name() != name })
	if len(found) != 1 {
		return engine.DeclarationResult{}, fmt.Errorf("this server has %d channels named %q", len(found), name.Stream)
	}
	return found[0].DeclareLost(ctx, d)
}
