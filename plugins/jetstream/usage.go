package jetstream

import (
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Three numbers are limited. A stream's bytes are the engine's, and count uploaded messages too. An account's bytes are
// the sum over its streams; see also cluster_usage.go. The server's local bytes are in local_bytes.go.

// storageTypes is the number of values of [api.Storage].
const storageTypes = 2

// storageBytes counts bytes by storage type.
type storageBytes [storageTypes]atomic.Int64

// checkUsage returns an error if the account's streams, plus extra bytes, exceed its limit for a stream with this
// configuration.
func (a *account) checkUsage(c *api.StreamConfig, extra int64) error {
	used, limit, err := a.usageAndLimit(c, extra)
	if err == nil && limit >= 0 && used > limit {
		return api.ErrAccountResourcesExceeded
	}
	return err
}

// usageAndLimit returns the two numbers that checkUsage compares. If there is no limit, that is negative and used is 0.
func (a *account) usageAndLimit(c *api.StreamConfig, extra int64) (used, limit int64, err error) {
	all := a.limits.Load()
	limits, err := all.forStream(c)
	if err != nil {
		return 0, 0, err
	}
	limit = accountStorageLimit(&limits, c.Storage)
	switch {
	case limit < 0:
		return 0, limit, nil
	case a.cluster != nil:
		return a.cluster.against(c, all.Tiers != nil, extra), limit, nil
	}
	return a.usage[c.Storage].Load() + extra, limit, nil
}

// refreshUsage counts what the stream holds now, including uncommitted messages.
func (s *stream) refreshUsage() { s.engine.Held(s.setUsage) }

// setUsage sets the stream's part of the usage of the account and the server. The engine's stream must be locked.
func (s *stream) setUsage(bytes int64) {
	if s.unaccounted {
		return
	}
	storage := s.Config().Storage
	delta := bytes - s.accountedBytes.Swap(bytes)
	s.account.usage[storage].Add(delta)
	s.js.streamBytes[storage].Add(delta)
	if s.account.cluster != nil {
		s.setLed(bytes-delta, bytes)
	}
}

// releaseUsage removes a closed stream from the usage, and makes later callbacks of the engine leave it out.
func (s *stream) releaseUsage() {
	if s.engine == nil { // creating it failed
		return
	}
	var last int64
	s.engine.Held(func(int64) {
		last = s.accountedBytes.Load()
		s.setUsage(0)
		s.unaccounted = true
	})
	if s.endReports != nil {
		s.endReports(last)
	}
}

// totals returns what the account's streams use and reserve, with the given limits. Its bytes are those that the limits
// are checked against, and so include uncommitted messages.
func (a *account) totals(limits api.Limits) api.Usage {
	streams, reserved := a.reservations()
	return api.Usage{
		Memory: uint64(a.usage[api.MemoryStorage].Load()), ReservedMemory: uint64(reserved[api.MemoryStorage]),
		Storage: uint64(a.usage[api.FileStorage].Load()), ReservedStorage: uint64(reserved[api.FileStorage]),
		Streams: streams, Consumers: int(a.consumers.Load()), Limits: limits,
	}
}
