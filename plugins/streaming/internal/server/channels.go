package server

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streaming/internal/bridge"
	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/store"
)

const (
	// storeTimeout bounds the time for which one request may hold up all others.
	storeTimeout = 10 * time.Second
)

// channelEntry is a channel of a service. The service's lock guards its fields.
type channelEntry struct {
	*channel.Channel
	bridge     *bridge.Log // nil unless the channel is bridged
	inactivity clock.Timer
	deleting   bool
}

// channelLocked returns the channel with a valid name, which it creates if need be.
func (s *service) channelLocked(name string) (*channelEntry, error) {
	entry := s.channels[name]
	switch similar := s.folded[strings.ToLower(name)]; {
	case entry != nil && entry.deleting:
		return nil, errChannelDeleting
	case entry != nil:
		return entry, nil
	case s.missingBridges[name] != nil:
		return nil, s.missingBridges[name].refusal()
	case len(name) > limits.MaxName:
		return nil, fmt.Errorf("stan: channel name of %d bytes exceeds the limit of %d", len(name), limits.MaxName)
	case similar != nil: // clients know the misspelling
		return nil, fmt.Errorf("rejecting channel %q because channel %q alreay exists (different cases not allowed)",
			name, similar.Name())
	case s.Limits.MaxChannels > 0 && len(s.channels) >= s.Limits.MaxChannels:
		return nil, errTooManyChannels
	}
	ctx, cancel := context.WithTimeout(s.ctx, storeTimeout)
	defer cancel()
	stream, err := s.backend.Create(ctx, name)
	if err != nil {
		s.Log.Error(fmt.Sprintf("Cannot create channel %q: %v", name, err))
		return nil, err
	}
	entry = s.addChannelLocked(name, store.Log{Stream: stream})
	s.startChannelLocked(entry)
	s.Log.Info(fmt.Sprintf("Channel %q has been created", name))
	return entry, nil
}

func (s *service) addChannelLocked(name string, log channel.Log) *channelEntry {
	transforms := s.Transforms
	if s.Bridge[name] != "" && s.BridgeIsClient {
		transforms = nil
	}
	entry := &channelEntry{Channel: channel.New(name, log, s.Limits.For(name), transforms, &s.shared)}
	s.channels[name], s.folded[strings.ToLower(name)] = entry, entry
	return entry
}

func (s *service) startChannelLocked(entry *channelEntry) {
	entry.Start()
	if limit := s.Limits.For(entry.Name()).MaxInactivity; limit > 0 && entry.bridge == nil {
		s.scheduleInactivityCheckLocked(entry, limit)
	}
}

func (s *service) scheduleInactivityCheckLocked(entry *channelEntry, delay time.Duration) {
	s.timers.Arm(&entry.inactivity, delay, func(time.Time) {
		go s.whileServing(func() { s.checkInactivityLocked(entry) })
	})
}

func (s *service) checkInactivityLocked(entry *channelEntry) {
	limit := s.Limits.For(entry.Name()).MaxInactivity
	if idle := entry.Idle(); idle < limit && !entry.deleting {
		s.scheduleInactivityCheckLocked(entry, limit-idle)
		return
	}
	entry.deleting = true
	s.tasks.Go(func() { s.deleteChannel(entry) })
}

// deleteChannel removes the messages of an inactive channel and then its subscriptions. If it is interrupted in
// between, the next start removes those.
func (s *service) deleteChannel(entry *channelEntry) {
	name := entry.Name()
	entry.Stop()
	err := s.backend.Delete(s.ctx, name)
	if err == nil {
		entry.DeleteSubscriptions()
		err = s.shared.Registry.Sync(s.ctx)
	}
	s.whileServing(func() {
		if err != nil {
			s.Log.Error(fmt.Sprintf("Cannot delete channel %q: %v", name, err))
			s.scheduleInactivityCheckLocked(entry, time.Second)
			return
		}
		delete(s.channels, name)
		delete(s.folded, strings.ToLower(name))
		s.Log.Info(fmt.Sprintf("Channel %q has been deleted", name))
	})
}
