package config

import (
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// StreamingLimits are the limits of NATS Streaming. A limit of 0 means unlimited.
type StreamingLimits struct {
	MaxChannels int64
	ChannelLimits
	// Channels overrides the limits by channel name or wildcard pattern. In its entries, 0 inherits a limit and a
	// negative value means unlimited.
	Channels map[string]*ChannelLimits
}

// ChannelLimits are the limits of one NATS Streaming channel.
type ChannelLimits struct {
	MaxSubscriptions int64
	MaxMsgs          int64
	MaxBytes         int64
	MaxAge           time.Duration
	MaxInactivity    time.Duration
}

// channelLimitRows returns the options of a channel's limits, either the global ones or those of a per-channel block.
func channelLimitRows(global bool) []option.Binding[*ChannelLimits] {
	subscriptions := streamingNumber("max_subs", "msu", "max_subscriptions", "maxsubscriptions")
	msgs := streamingNumber("max_msgs", "mm", "maxmsgs", "max_count", "maxcount")
	bytes := streamingBytes("max_bytes", "mb", "maxbytes")
	age := streamingDuration("max_age", "ma", "maxage")
	inactivity := streamingDuration("max_inactivity", "mi", "maxinactivity")
	if global {
		subscriptions.Default(1000).Check(notNegative[int64]("subscriptions")).
			Flag(groupStreaming, "count", "msu", "max_subs")
		msgs.Default(1_000_000).Check(notNegative[int64]("messages")).Flag(groupStreaming, "count", "mm", "max_msgs")
		bytes.Default(1_024_000_000).Check(notNegative[int64]("bytes")).Flag(groupStreaming, "size", "mb", "max_bytes")
		age.Check(notNegative[time.Duration]("age")).Flag(groupStreaming, "duration", "ma", "max_age")
		inactivity.Check(notNegative[time.Duration]("inactivity")).
			Flag(groupStreaming, "duration", "mi", "max_inactivity")
	} else {
		subscriptions.Normal(zeroIsUnlimited)
		msgs.Normal(zeroIsUnlimited)
		bytes.Normal(zeroIsUnlimited)
		age.Normal(zeroIsUnlimited)
		inactivity.Normal(zeroIsUnlimited)
	}
	return []option.Binding[*ChannelLimits]{
		option.Into(subscriptions.Doc("Most subscriptions of a channel; 0 is unlimited."),
			func(l *ChannelLimits) *int64 { return &l.MaxSubscriptions }),
		option.Into(msgs.Doc("Most messages in a channel; 0 is unlimited."),
			func(l *ChannelLimits) *int64 { return &l.MaxMsgs }),
		option.Into(bytes.Doc("Most bytes in a channel; 0 is unlimited."),
			func(l *ChannelLimits) *int64 { return &l.MaxBytes }),
		option.Into(age.Doc("Age at which messages are removed; 0 is never."),
			func(l *ChannelLimits) *time.Duration { return &l.MaxAge }),
		option.Into(inactivity.Doc("Idle time after which a channel without subscriptions is deleted; 0 is never."),
			func(l *ChannelLimits) *time.Duration { return &l.MaxInactivity }),
	}
}

func notNegative[V int64 | time.Duration](what string) func(*option.Node, V) {
	return func(n *option.Node, limit V) {
		if limit < 0 {
			n.Errorf("max %s limit cannot be negative (%v)", what, limit)
		}
	}
}

func zeroIsUnlimited[V int64 | time.Duration](limit V) V {
	if limit <= 0 {
		return -1
	}
	return limit
}

var channelLimitsSchema = lenientSchema(channelLimitRows(false))

var streamingLimitsSchema = lenientSchema(
	[]option.Binding[*StreamingLimits]{
		option.Into(streamingNumber("max_channels", "mc", "maxchannels").Default(100).
			Check(notNegative[int64]("channels")).Flag(groupStreaming, "count", "mc", "max_channels").
			Doc("Most channels; 0 is unlimited."),
			func(l *StreamingLimits) *int64 { return &l.MaxChannels }),
		option.Into(option.Custom("channels", "block per channel", readChannelLimits).
			Alias("channels_limits", "channelslimits", "per_channel", "per_channel_limits").
			Fields(channelLimitsSchema.Table()).
			Doc("Limits by channel name or wildcard pattern. A limit that is not given is inherited."),
			func(l *StreamingLimits) *map[string]*ChannelLimits { return &l.Channels }),
	},
	option.Within(func(l *StreamingLimits) *ChannelLimits { return &l.ChannelLimits }, channelLimitRows(true)...),
)

func readChannelLimits(n *option.Node) map[string]*ChannelLimits {
	if n.Kind() != option.Map {
		n.Errorf("expected per channel limits to be a map/struct, got %s", n.String())
		return nil
	}
	channels := make(map[string]*ChannelLimits)
	for _, entry := range n.Fields() {
		if entry.Kind() == option.Map {
			channels[entry.Key] = channelLimitsSchema.Read(entry)
		} else if !entry.Referenced {
			entry.Errorf("expected channel limits to be a map/struct, got %s", entry.String())
		}
	}
	return channels
}
