package limits

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Unlimited lifts an inherited limit in an entry of [Store.PerChannel].
const Unlimited = -1

// Channel holds the limits of one channel, in the JSON form of /streaming/storez. 0 is no limit.
type Channel struct {
	MaxMessages      int64         `json:"max_msgs"`
	MaxBytes         int64         `json:"max_bytes"`
	MaxAge           time.Duration `json:"max_age"`
	MaxSubscriptions int           `json:"max_subscriptions"`
	MaxInactivity    time.Duration `json:"max_inactivity"`
}

// Store holds the limits of a server, in the JSON form of /streaming/storez.
type Store struct {
	MaxChannels int `json:"max_channels"`
	Channel
	// PerChannel overrides limits by channel name or pattern. In its entries 0 inherits, and a negative value is no
	// limit.
	PerChannel map[string]Channel `json:"channels,omitempty"`
}

// Default returns the limits of a server that configures none.
func Default() Store {
	return Store{
		MaxChannels: 100,
		MaxMessages: 1_000_000, MaxBytes: 1_024_000_000, MaxSubscriptions: 1000,
	}
}

// Validate rejects negative global limits, invalid patterns, and more literal entries than MaxChannels.
func (s Store) Validate() error {
	for _, limit := range []struct {
		name     string
		negative bool
		value    any
	}{
		{"channels", s.MaxChannels < 0, s.MaxChannels},
		{"subscriptions", s.MaxSubscriptions < 0, s.MaxSubscriptions},
		{"messages", s.MaxMessages < 0, s.MaxMessages},
		{"bytes", s.MaxBytes < 0, s.MaxBytes},
		{"age", s.MaxAge < 0, s.MaxAge},
		{"inactivity", s.MaxInactivity < 0, s.MaxInactivity},
	} {
		if limit.negative {
			return fmt.Errorf("max %s limit cannot be negative (%v)", limit.name, limit.value)
		}
	}
	literals := 0
	for _, pattern := range s.Patterns() {
		if !ValidPattern(pattern) {
			return fmt.Errorf("invalid channel name %q", pattern)
		}
		if ValidName(pattern) {
			literals++
		}
	}
	if s.MaxChannels > 0 && literals > s.MaxChannels {
		return fmt.Errorf("too many channels defined (%d). The max channels limit is set to %d", literals, s.MaxChannels)
	}
	return nil
}

// Patterns returns the keys of PerChannel from the widest to the narrowest.
func (s Store) Patterns() []string {
	return slices.SortedFunc(maps.Keys(s.PerChannel), func(a, b string) int {
		return slices.CompareFunc(strings.Split(a, "."), strings.Split(b, "."), func(a, b string) int {
			return cmp.Or(cmp.Compare(narrowness(a), narrowness(b)), cmp.Compare(a, b))
		})
	})
}

func narrowness(token string) int {
	switch token {
	case ">":
		return 0
	case "*":
		return 1
	}
	return 2
}

// For returns the limits of a channel: those of the narrowest entry that matches it, after inheritance.
func (s Store) For(name string) Channel {
	patterns := s.Patterns()
	for _, pattern := range slices.Backward(patterns) {
		if Covers(pattern, name) {
			return s.inherit(patterns, pattern)
		}
	}
	return s.Channel
}

// Resolved returns a copy whose PerChannel entries include what they inherit, and in which 0 is no limit.
func (s Store) Resolved() Store {
	resolved, patterns := s, s.Patterns()
	resolved.PerChannel = make(map[string]Channel, len(patterns))
	for _, pattern := range patterns {
		resolved.PerChannel[pattern] = s.inherit(patterns, pattern)
	}
	return resolved
}

// inherit applies the entries that cover target to the global limits, in order.
func (s Store) inherit(patterns []string, target string) Channel {
	c := s.Channel
	for _, pattern := range patterns {
		if Covers(pattern, target) {
			entry := s.PerChannel[pattern]
			override(&c.MaxMessages, entry.MaxMessages)
			override(&c.MaxBytes, entry.MaxBytes)
			override(&c.MaxAge, entry.MaxAge)
			override(&c.MaxSubscriptions, entry.MaxSubscriptions)
			override(&c.MaxInactivity, entry.MaxInactivity)
		}
	}
	return c
}

func override[T ~int | ~int64](limit *T, with T) {
	if with != 0 {
		*limit = max(with, 0)
	}
}
