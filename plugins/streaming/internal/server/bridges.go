package server

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/streaming/internal/bridge"
	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/transform"
)

var _ channel.Replaceable = (*bridge.Log)(nil)

// addBridgedChannels adds the channels that live in JetStream. Those that have a stream of their own will be moved.
func (s *service) addBridgedChannels(streams map[string]*engine.Stream) {
	for name, stream := range s.Bridge {
		o := bridge.Options{
			Channel: name, Stream: stream, Limits: s.Limits.For(name), Network: s.Network, ConnName: s.connName("bridge"),
			Log: s.Log,
		}
		if own := streams[name]; own != nil {
			o.Source = &bridge.Source{
				Stream: own, Delete: func(ctx context.Context) error { return s.backend.Delete(ctx, name) },
				Transformed: s.ingestApplies,
			}
		}
		log := bridge.New(o)
		entry := s.addChannelLocked(name, log)
		entry.bridge = log
		s.bridged = append(s.bridged, entry)
	}
}

func (s *service) ingestApplies(subject string) bool {
	return s.Transforms != nil && s.Transforms.Applies(transform.OnIngest, []byte(subject))
}

func (s *service) startBridges() error {
	for name := range s.Bridge {
		entry := s.channels[name]
		if err := entry.bridge.Start(entry.Wake); err != nil {
			return fmt.Errorf("stan: bridging channel %q: %w", name, err)
		}
	}
	return nil
}

// stalledBytes returns the size of the publishes that wait for stalled bridges.
func (s *service) stalledBytes() (total int64) {
	for _, entry := range s.bridged {
		if entry.bridge.Stalled() {
			total += entry.TakenBytes()
		}
	}
	return total
}

// checkBacklog refuses a publish for a stalled bridge if too many wait already.
func (s *service) checkBacklog(entry *channelEntry) error {
	if entry.bridge == nil || s.window.bytes.Load() < maxStalledBytes || !entry.bridge.Stalled() {
		return nil
	}
	return fmt.Errorf("stan: stream %q of channel %q does not answer, and too many publishes wait for it",
		entry.bridge.Stream, entry.Name())
}
