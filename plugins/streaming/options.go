package streaming

import (
	"cmp"
	"fmt"

	"github.com/trellismq/trellis/core/config"
	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// validate applies the rules of the streaming server that need no driver. active is nil at the start.
func validate(o, active *config.Options) error {
	s := o.Streaming
	if s == nil {
		return nil
	}
	if s.Account != "" && s.Account != config.DefaultAccount && o.Account(s.Account) == nil {
		return fmt.Errorf("streaming: there is no account %q in the configuration", s.Account)
	}
	if _, err := externalURL(s.NATSURL); err != nil {
		return err
	}
	user, err := configuredStreamingUser(o)
	if err != nil {
		return err
	}
	if user == nil && active != nil && active.Streaming != nil && active.Streaming.User == s.User {
		if was, _ := configuredStreamingUser(active); was != nil {
			return userRemovedError(active)
		}
	}
	storeType := cmp.Or(s.Store, monitoring.StoreMemory)
	if o.Storage != nil || store.StreamingUsesStoreDir(o) {
		storeType = monitoring.StoreFile // the start checks the store that has the role
	}
	return configuredStreamingOptions(s, storeType).Validate()
}

// configuredStreamingOptions returns the options that follow from the configuration alone.
func configuredStreamingOptions(s *config.Streaming, storeType string) stanserver.Options {
	options := stanserver.Options{
		ClusterID: s.ClusterID, DiscoverPrefix: s.DiscoverPrefix, StoreType: storeType,
		HeartbeatInterval: s.HeartbeatInterval, HeartbeatTimeout: s.HeartbeatTimeout,
		HeartbeatFailCount: int(s.HeartbeatFailures), ReplaceDurable: s.ReplaceDurable,
		Partitioning: s.Partitioning, FTGroup: s.FTGroup, Bridge: s.Bridge,
		Limits: limits.Store{
			MaxChannels: int(s.Limits.MaxChannels), Channel: channelLimits(&s.Limits.ChannelLimits),
			PerChannel: make(map[string]limits.Channel),
		},
	}
	for pattern, l := range s.Limits.Channels {
		options.Limits.PerChannel[pattern] = channelLimits(l)
	}
	if c := s.Cluster; s.Clustered {
		options.Cluster = &stanserver.ClusterOptions{
			NodeID: c.NodeID, Peers: c.Peers, Bootstrap: c.Bootstrap, AllowAddRemove: c.AllowAddRemoveNode,
		}
	}
	return options
}

func channelLimits(l *config.ChannelLimits) limits.Channel {
	return limits.Channel{
		MaxMessages: l.MaxMsgs, MaxBytes: l.MaxBytes, MaxAge: l.MaxAge,
		MaxSubscriptions: int(l.MaxSubscriptions), MaxInactivity: l.MaxInactivity,
	}
}
