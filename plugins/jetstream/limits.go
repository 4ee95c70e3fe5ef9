package jetstream

import (
	"fmt"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// AccountLimits are what an account may use: flat limits, or one set for each number of replicas.
type AccountLimits struct {
	api.Limits
	Tiers map[string]api.Limits // by "R" and the number of replicas; nil: Limits hold
}

// tier is the name of the limits for streams with a number of replicas.
func (l *AccountLimits) tier(replicas int) string {
	if l.Tiers == nil {
		return ""
	}
	return fmt.Sprintf("R%d", max(replicas, 1))
}

// of returns the limits for streams of a tier.
func (l *AccountLimits) of(tier string) (api.Limits, error) {
	if l.Tiers == nil {
		return l.Limits, nil
	}
	limits, ok := l.Tiers[tier]
	if !ok {
		return limits, api.ErrNoLimits
	}
	return limits, nil
}

// room is a limit of bytes, negative for none, with the error when it is reached.
type room struct {
	limit int64
	err   *api.Error
}

// admit tells why the account may not have a stream with a configuration, which need not be valid. old is the stream
// that it replaces, nil for a new one.
func (a *account) admit(c, old *api.StreamConfig) error {
	l := a.limits.Load()
	tier := l.tier(c.Replicas)
	limits, err := l.of(tier)
	if err != nil {
		return err
	}
	streams, reserved := a.reserved(c, tier)
	if old == nil && limits.MaxStreams > 0 && streams >= limits.MaxStreams {
		return api.ErrMaximumStreamsLimit
	}
	if limits.MaxConsumers > 0 && c.MaxConsumers > limits.MaxConsumers {
		return api.ErrMaximumConsumersLimit
	}
	return a.admitBytes(c, &limits, reserved)
}

// reserved counts the other streams of a tier, and the bytes that those of the same storage have reserved.
func (a *account) reserved(c *api.StreamConfig, tier string) (streams int, bytes int64) {
	l := a.limits.Load()
	for _, s := range a.all() {
		other := s.configuration()
		if s.name == c.Name || l.tier(other.Replicas) != tier {
			continue
		}
		streams++
		if other.Storage == c.Storage {
			bytes += max(other.MaxBytes, 0)
		}
	}
	return streams, bytes
}

// admitBytes checks what the stream reserves against the account's limit and the server's.
func (a *account) admitBytes(c *api.StreamConfig, limits *api.Limits, reserved int64) error {
	settings := a.js.settings.Load()
	account := room{limits.MaxStorage, api.ErrStorageResourcesExceeded}
	server := room{settings.MaxFile, api.ErrStorageResourcesExceeded}
	if c.Storage == api.MemoryStorage {
		account = room{limits.MaxMemory, api.ErrMemoryResourcesExceeded}
		server = room{settings.MaxMemory, api.ErrMemoryResourcesExceeded}
	}
	wanted := max(c.MaxBytes, 1)
	if account.limit >= 0 && wanted > account.limit-reserved {
		return account.err
	}
	if old := a.configuration(c.Name); old != nil { // it has its share, also if it is created again
		wanted = max(c.MaxBytes, 0) - max(old.MaxBytes, 0)
	}
	if server.limit >= 0 && wanted > 0 && wanted > server.limit-a.js.reserved(c.Storage) {
		return server.err
	}
	return nil
}

// checkBytes tells whether the account lets a stream, whose configuration is complete, be so large.
func (a *account) checkBytes(c *api.StreamConfig) error {
	l := a.limits.Load()
	limits, err := l.of(l.tier(c.Replicas))
	if err != nil {
		return err
	}
	most := limits.DiskMaxStreamBytes
	if c.Storage == api.MemoryStorage {
		most = limits.MemoryMaxStreamBytes
	}
	switch {
	case limits.MaxBytesRequired && c.MaxBytes <= 0:
		return api.ErrStreamMaxBytesRequired
	case most > 0 && c.MaxBytes > most:
		return api.ErrStreamMaxStreamBytesExceeded
	}
	return nil
}

// reserved is how many bytes the streams of all accounts have reserved in a kind of store.
func (js *JetStream) reserved(kind api.Storage) int64 {
	js.mu.RLock()
	defer js.mu.RUnlock()
	var bytes int64
	for _, a := range js.accounts {
		for _, s := range a.all() {
			if c := s.configuration(); c.Storage == kind {
				bytes += max(c.MaxBytes, 0)
			}
		}
	}
	return bytes
}
