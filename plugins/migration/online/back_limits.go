package online

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file compares each stream with the limits of nats-server. room.go has those that concern all streams together.

const (
	// defaultMaxConsumersName is an option of nats-server, and the argument of --ignore that concerns it.
	defaultMaxConsumersName = "default_max_consumers"
	// usualMaxConsumers is the default of that option.
	usualMaxConsumers = 1000

	raiseMaxConsumers = "raise default_max_consumers in jetstream { limits } of nats-server, or set it to -1"
)

// serverLimits is the block jetstream { limits } of nats-server. A value that is not positive is no limit.
type serverLimits struct {
	DefaultMaxConsumers int           `json:"default_max_consumers"`
	MaxAckPending       int           `json:"max_ack_pending"`
	MaxRequestBatch     int           `json:"max_request_batch"`
	MaxWindow           time.Duration `json:"max_duplicate_window"`
}

// targetLimits are the limits of one account on nats-server.
type targetLimits struct {
	account *api.AccountInfo
	servers []serverLimits // of those in its domain; empty unless a user of the system account has asked them
}

// readLimits fills in b.limits.
func (b *Back) readLimits(ctx context.Context) error {
	m := b.migration
	byDomain := make(map[string][]serverLimits)
	for _, system := range m.newSystemUsers {
		for _, text := range system.askAllServers(ctx, "JSZ", "") {
			var response struct {
				Server struct{ Domain string }
				Data   struct{ Limits *serverLimits }
			}
			if json.Unmarshal(text, &response) == nil && response.Data.Limits != nil {
				byDomain[response.Server.Domain] = append(byDomain[response.Server.Domain], *response.Data.Limits)
			}
		}
	}
	b.limits = make(map[*account]targetLimits)
	for _, a := range m.accounts {
		info, err := m.accountInfo(ctx, a.to)
		if err != nil {
			return err
		}
		b.limits[a] = targetLimits{info, byDomain[info.Domain]}
	}
	return nil
}

// ofTier returns the account's limits for a number of replicas. It reports false if the account lacks that tier.
func (l targetLimits) ofTier(replicas int) (api.Limits, bool) {
	if len(l.account.Tiers) == 0 {
		return l.account.Limits, true
	}
	tier, exists := l.account.Tiers[fmt.Sprint("R", max(replicas, 1))]
	return tier.Limits, exists
}

// strictest returns the lowest limit of all servers, or 0 if none has one.
func strictest[T int | time.Duration](servers []serverLimits, of func(serverLimits) T) (lowest T) {
	for _, server := range servers {
		if limit := of(server); limit > 0 && (lowest == 0 || limit < lowest) {
			lowest = limit
		}
	}
	return lowest
}

func exceeds[T int | int64 | time.Duration](value, limit T) bool { return limit > 0 && value > limit }

// examineLimits adds a problem for each limit for which nats-server refuses the stream or one of its consumers.
func (s *backStream) examineLimits(context.Context) error {
	all := s.back.limits[s.account]
	limits, hasTier := all.ofTier(s.config.Replicas)
	if !hasTier {
		s.refuses("its account on nats-server has no tier R%d: add that tier, or use --replicas", s.config.Replicas)
		return nil
	}
	maxBytes := limits.DiskMaxStreamBytes
	if s.config.Storage == api.MemoryStorage {
		maxBytes = limits.MemoryMaxStreamBytes
	}
	if limits.MaxBytesRequired && s.config.MaxBytes <= 0 {
		s.refuses("its account on nats-server requires max_bytes: set that on the stream")
	}
	if exceeds(s.config.MaxBytes, maxBytes) {
		s.refuses("its account on nats-server allows a max_bytes of %d: raise that limit, or lower max_bytes", maxBytes)
	}
	maxWindow := strictest(all.servers, func(l serverLimits) time.Duration { return l.MaxWindow })
	if exceeds(s.config.Window, maxWindow) {
		s.refuses("nats-server allows a duplicate_window of %v: raise that in its jetstream { limits }", maxWindow)
	}
	s.examineConsumerCount(limits.MaxConsumers, all.servers)
	s.examineConsumerLimits(all)
	return nil
}

// examineConsumerCount compares the number of consumers with the account's limit, or with default_max_consumers.
func (s *backStream) examineConsumerCount(accountLimit int, servers []serverLimits) {
	count := 0
	for _, i := range s.original.consumers {
		if !i.config.Sourcing {
			count++
		}
	}
	limit := strictest(servers, func(l serverLimits) int { return l.DefaultMaxConsumers })
	switch needed := max(count, s.config.MaxConsumers); {
	case exceeds(needed, accountLimit):
		s.refuses("it has or allows %d consumers, and its account on nats-server allows %d: raise max_consumers of "+
			"the account", needed, accountLimit)
	case accountLimit > 0, s.config.MaxConsumers > 0: // default_max_consumers does not apply
	case len(servers) == 0 && count >= usualMaxConsumers:
		s.back.weigh(&s.findings, defaultMaxConsumersName, fmt.Sprintf("it has %d consumers, and by default "+
			"nats-server allows %d for each stream: %s", count, usualMaxConsumers, raiseMaxConsumers),
			" once you have done so, or add a user of the system account, so that the command can read that limit")
	case exceeds(count, limit) && s.account.to.conn.ConnectedClusterName() == "":
		s.refuses("it has %d consumers, and nats-server allows %d for each stream: %s", count, limit, raiseMaxConsumers)
	case limit > 0 && count >= limit: // a cluster restores any number
		s.back.weigh(&s.findings, defaultMaxConsumersName, fmt.Sprintf("it has %d consumers, and nats-server refuses "+
			"new ones from %d on", count, limit), ", or "+raiseMaxConsumers)
	}
}

// examineConsumerLimits compares the settings of the consumers with the limits. For each limit that they exceed, it
// names only the first consumer.
func (s *backStream) examineConsumerLimits(all targetLimits) {
	maxBatch := strictest(all.servers, func(l serverLimits) int { return l.MaxRequestBatch })
	maxPending := strictest(all.servers, func(l serverLimits) int { return l.MaxAckPending })
	var causes []string
	for _, i := range s.original.consumers {
		config := s.consumerConfig(i.config)
		replicas := cmp.Or(config.Replicas, s.config.Replicas)
		limits, hasTier := all.ofTier(replicas)
		add := func(format string, args ...any) {
			if cause := fmt.Sprintf(format, args...); !slices.Contains(causes, cause) {
				causes = append(causes, cause)
				s.refuses("consumer %q %s", i.Name, cause)
			}
		}
		if !hasTier {
			add("needs the tier R%d in its account on nats-server: add that tier, or remove its num_replicas", replicas)
		}
		if exceeds(config.MaxAckPending, limits.MaxAckPending) {
			add("exceeds the max_ack_pending of its account on nats-server, which is %d: raise that",
				limits.MaxAckPending)
		}
		if exceeds(config.MaxAckPending, maxPending) {
			add("exceeds the max_ack_pending of nats-server, which is %d: raise that in jetstream { limits }",
				maxPending)
		}
		if exceeds(config.MaxRequestBatch, maxBatch) {
			add("exceeds the max_request_batch of nats-server, which is %d: raise that in jetstream { limits }",
				maxBatch)
		}
		// nats-server gives consumer_limits to each consumer that it restores, and Trellis only to new ones.
		if s.config.ConsumerLimits.MaxAckPending > 0 && config.AckPolicy == api.AckNone && config.DeliverSubject != "" {
			add("has no acknowledgements, which nats-server refuses in a stream with " +
				"consumer_limits.max_ack_pending: remove that setting from the stream")
		}
		if threshold := s.config.ConsumerLimits.InactiveThreshold; threshold > 0 && config.InactiveThreshold == 0 {
			s.differs(i.Name, "consumer %q has no inactive_threshold, and nats-server deletes it after %v without use "+
				"unless you remove the stream's consumer_limits", i.Name, threshold)
		}
	}
}
