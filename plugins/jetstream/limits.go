package jetstream

import (
	"cmp"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// AccountLimits are the limits of an account: one set for all streams, or one tier for each number of replicas.
type AccountLimits struct {
	api.Limits
	// Tiers is keyed by "R" and the number of replicas. If it is nil, Limits applies.
	Tiers map[string]api.Limits
}

// servedReplicas is the number of replicas of every stream on a single server, so all usage falls into one tier.
const servedReplicas = 1

// tier returns the name of the tier for a number of replicas, or "" if the account has no tiers.
func (l *AccountLimits) tier(replicas int) string {
	if l.Tiers == nil {
		return ""
	}
	return tierName(max(replicas, 1))
}

// forStream returns the limits that apply to a stream.
func (l *AccountLimits) forStream(c *api.StreamConfig) (api.Limits, error) {
	if l.Tiers == nil {
		return l.Limits, nil
	}
	limits, ok := l.Tiers[l.tier(c.Replicas)]
	if !ok {
		return limits, api.ErrNoLimits
	}
	return limits, nil
}

// accountStorageLimit returns an account's limit for a storage type, which is negative if there is none.
func accountStorageLimit(l *api.Limits, storage api.Storage) int64 {
	if storage == api.MemoryStorage {
		return l.MaxMemory
	}
	return l.MaxStorage
}

// reservation returns the bytes that a stream reserves by setting max_bytes.
func reservation(c *api.StreamConfig) int64 { return max(c.MaxBytes, 0) }

// isTiered reports whether a stream belongs in a tiered store, where max_bytes does not say how much disk it needs.
func (js *JetStream) isTiered(c *api.StreamConfig) bool {
	return js.Tiered != nil && js.Tiered(cmp.Or(c.Metadata[metakey.Store], js.Store(c.Storage)))
}

// localReservation returns the part of a stream's reservation that counts against the server's limit.
func (js *JetStream) localReservation(c *api.StreamConfig) int64 {
	if c.MaxBytes <= 0 || js.isTiered(c) {
		return 0
	}
	return c.MaxBytes
}

// checkReservation returns an error if a stream does not fit beside the other streams of the account and the server.
// The configuration need not be valid yet.
func (a *account) checkReservation(c *api.StreamConfig, isNew bool) error {
	limits, err := a.limits.Load().forStream(c)
	if err != nil {
		return err
	}
	old := a.streamConfig(c.Name)
	var others int
	var reserved int64
	if limits.MaxStreams > 0 || accountStorageLimit(&limits, c.Storage) >= 0 { // in a cluster it visits every stream
		others, reserved = a.reservedByOthers(c, old)
	}
	joinsTier := isNew || old != nil && a.limits.Load().tier(old.Replicas) != a.limits.Load().tier(c.Replicas)
	switch {
	case joinsTier && limits.MaxStreams > 0 && others >= limits.MaxStreams:
		return api.ErrMaximumStreamsLimit
	case limits.MaxConsumers > 0 && c.MaxConsumers > limits.MaxConsumers:
		return api.ErrMaximumConsumersLimit
	}
	exceeded := api.ErrStorageResourcesExceeded
	if c.Storage == api.MemoryStorage {
		exceeded = api.ErrMemoryResourcesExceeded
	}
	wanted := max(c.MaxBytes, 1)
	// A stream without max_bytes needs room only at its creation, which for a migrated one was on another system.
	exists := !joinsTier || c.Metadata[metakey.Origin] != ""
	if exists && accountStorageLimit(&limits, c.Storage) > 0 {
		wanted = max(c.MaxBytes, 0)
	}
	if a.js.cluster != nil {
		wanted = chargedBytes(wanted, c.Replicas, a.limits.Load().Tiers != nil)
	}
	if limit := accountStorageLimit(&limits, c.Storage); limit >= 0 && wanted > limit-reserved {
		return exceeded
	}
	if a.js.cluster != nil { // placement checks the limits of the servers
		return nil
	}
	if a.js.isTiered(c) {
		return nil
	}
	if old != nil { // it keeps its reservation, also when it is created again
		wanted = reservation(c) - a.js.localReservation(old)
	}
	limit := a.js.storageLimit(c.Storage)
	if limit >= 0 && wanted > 0 && wanted > limit-a.js.reserved[c.Storage].Load() {
		return exceeded
	}
	return nil
}

// reservedByOthers counts the other streams in a stream's tier, and the bytes that those of its storage type reserve.
// old is the configuration that c replaces, or nil.
func (a *account) reservedByOthers(c, old *api.StreamConfig) (streams int, bytes int64) {
	if a.js.cluster != nil {
		return a.js.cluster.reservedByOthers(a, c)
	}
	if l := a.limits.Load(); l.tier(c.Replicas) != l.tier(servedReplicas) {
		return 0, 0
	}
	streams, reserved := a.reservations()
	if old != nil {
		streams--
		reserved[old.Storage] -= reservation(old)
	}
	return streams, reserved[c.Storage]
}

// checkMaxBytes checks max_bytes of a resolved configuration against the account's limits for a single stream.
func (a *account) checkMaxBytes(c *api.StreamConfig) error {
	limits, err := a.limits.Load().forStream(c)
	if err != nil {
		return err
	}
	limit := limits.DiskMaxStreamBytes
	if c.Storage == api.MemoryStorage {
		limit = limits.MemoryMaxStreamBytes
	}
	switch {
	case limits.MaxBytesRequired && c.MaxBytes <= 0:
		return api.ErrStreamMaxBytesRequired
	case limit > 0 && c.MaxBytes > limit:
		return api.ErrStreamMaxStreamBytesExceeded
	}
	return nil
}

// accountLimits returns the account's limits for this stream, or zero limits if its tier has been removed.
func (s *stream) accountLimits() api.Limits {
	limits, _ := s.account.limits.Load().forStream(s.Config())
	return limits
}

// ConsumerRules returns the limits of the stream, account and server that a consumer's configuration must meet, given
// its num_replicas.
func (s *stream) ConsumerRules(replicas int) *api.ConsumerPlace {
	settings := s.js.settings.Load()
	rules := &api.ConsumerPlace{
		Stream: s.Config(), MaxAckPending: settings.MaxAckPending, MaxRequestBatch: settings.MaxRequestBatch,
	}
	_, limits := s.consumerLimits(replicas)
	limit := limits.MaxAckPending
	if limit > 0 && (rules.MaxAckPending <= 0 || limit < rules.MaxAckPending) {
		rules.MaxAckPending = limit
	}
	return rules
}

// ConsumerTier returns the tier of a consumer with a value of num_replicas, and the account's limit of such consumers
// in one stream.
func (s *stream) ConsumerTier(replicas int) (tier, limit int) {
	tier, limits := s.consumerLimits(replicas)
	return tier, limits.MaxConsumers
}

// MaxConsumers returns the stream's max_consumers. If neither it nor the account has a limit for a consumer with that
// num_replicas, it returns the server's default_max_consumers.
func (s *stream) MaxConsumers(replicas int) int {
	own := s.Config().MaxConsumers
	if _, ofAccount := s.ConsumerTier(replicas); own > 0 || ofAccount > 0 {
		return own
	}
	return s.js.settings.Load().MaxConsumers
}

// consumerLimits returns the account's limits for a consumer, and the number of replicas of their tier. A consumer
// whose own number has no tier, such as an ordered consumer in an account with only R3, counts in that of the stream.
func (s *stream) consumerLimits(replicas int) (tier int, limits api.Limits) {
	if tiers := s.account.limits.Load().Tiers; tiers != nil && replicas > 0 {
		if limits, ok := tiers[tierName(replicas)]; ok {
			return tierIndex(replicas), limits
		}
	}
	return tierIndex(s.Config().Replicas), s.accountLimits()
}
