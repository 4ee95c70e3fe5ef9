package jetstream

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// storageTypes is the number of values of [api.Storage].
const storageTypes = 2

// storageBytes counts bytes by storage type.
type storageBytes [storageTypes]atomic.Int64

// storageLimit returns the server's limit for a storage type, which is negative if there is none.
func (js *JetStream) storageLimit(storage api.Storage) int64 {
	if storage == api.MemoryStorage {
		return js.settings.Load().MaxMemory
	}
	return js.settings.Load().MaxFile
}

// storageOption returns the name of the configuration option that sets storageLimit.
func storageOption(storage api.Storage) string {
	if storage == api.MemoryStorage {
		return "max_mem"
	}
	return "max_file"
}

// storageFull reports whether the streams of a storage type, plus extra bytes, exceed the server's limit.
func (js *JetStream) storageFull(storage api.Storage, extra int64) bool {
	limit := js.storageLimit(storage)
	return limit >= 0 && js.usage[storage].Load()+extra > limit && js.localUsage(storage)+extra > limit
}

// localUsage returns the bytes that count against the server's limit for a storage type.
func (js *JetStream) localUsage(storage api.Storage) int64 {
	return max(js.usage[storage].Load()-js.remoteUsage(storage), 0)
}

// remoteUsage returns the bytes of a storage type that are in object stores.
func (js *JetStream) remoteUsage(storage api.Storage) int64 {
	if storage != api.FileStorage || js.Remote == nil {
		return 0
	}
	messages, size := js.Remote()
	return int64(size + messages*fileOverhead)
}

func (js *JetStream) describeFull(storage api.Storage) string {
	return fmt.Sprintf("streams hold %d bytes, more than %s allows", js.localUsage(storage), storageOption(storage))
}

// logStorageFull logs a warning, at most once a minute.
func (js *JetStream) logStorageFull(storage api.Storage) {
	if minute := js.Clock.Now().Truncate(time.Minute).Unix(); js.fullLoggedAt[storage].Swap(minute) != minute {
		js.Log.Warn("JetStream refuses messages", "reason", js.describeFull(storage))
	}
}

// checkUsage returns an error if the account's streams, plus extra bytes, exceed its limit for a stream with this
// configuration.
func (a *account) checkUsage(c *api.StreamConfig, extra int64) error {
	all := a.limits.Load()
	limits, err := all.forStream(c)
	if err != nil {
		return err
	}
	limit := accountStorageLimit(&limits, c.Storage)
	if limit < 0 {
		return nil
	}
	used := a.usage[c.Storage].Load() + extra
	if a.cluster != nil {
		used = a.cluster.against(c, all.Tiers != nil, extra)
	}
	if used > limit {
		return api.ErrAccountResourcesExceeded
	}
	return nil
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
	s.js.usage[storage].Add(delta)
	if s.account.cluster != nil {
		s.setLed(bytes-delta, bytes)
	}
}

// releaseUsage removes a closed stream from the usage, and makes later callbacks of the engine leave it out.
func (s *stream) releaseUsage() {
	if s.engine == nil { // creating it failed
		return
	}
	s.engine.Held(func(int64) {
		s.setUsage(0)
		s.unaccounted = true
	})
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
