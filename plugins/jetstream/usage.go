package jetstream

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// What a message counts for besides its parts, by the kind of its stream's store.
const (
	fileOverhead       = 30
	fileHeaderOverhead = 4 // with a header
	memoryOverhead     = 16
)

// usage is how many bytes streams take, by the kind of their store.
type usage [2]atomic.Int64

// full reports whether streams of a kind, with bytes that do not count yet, take more than the server has for them.
func (js *JetStream) full(kind api.Storage, uncounted int64) bool {
	settings := js.settings.Load()
	limit := settings.MaxFile
	if kind == api.MemoryStorage {
		limit = settings.MaxMemory
	}
	return limit >= 0 && js.usage[kind].Load()+uncounted > limit
}

// excess says in words that streams of a kind are full.
func (js *JetStream) excess(kind api.Storage) string {
	return fmt.Sprintf("streams hold %d bytes, more than %s allows", js.usage[kind].Load(), limitOption(kind))
}

// limitOption is the option that limits the streams of a kind.
func limitOption(kind api.Storage) string {
	if kind == api.MemoryStorage {
		return "max_mem"
	}
	return "max_file"
}

// tellFull logs that streams of a kind are full, once in a minute at most.
func (js *JetStream) tellFull(kind api.Storage) {
	if minute := js.Clock.Now().Truncate(time.Minute).Unix(); js.toldFull[kind].Swap(minute) != minute {
		js.Log.Warn("JetStream refuses messages", "reason", js.excess(kind))
	}
}

// recount has what the stream takes by now count.
func (s *stream) recount() { s.engine.Held(s.count) }

// count has so many bytes of the stream count. It is called with the stream locked, or before it is there.
func (s *stream) count(bytes int64) {
	if s.uncounted {
		return
	}
	kind := s.configuration().Storage
	more := bytes - s.counted.Swap(bytes)
	s.owner.usage[kind].Add(more)
	s.js.usage[kind].Add(more)
}

// Shrunk implements engine.Front: other streams may have the room.
func (s *stream) Shrunk(held int64) { s.count(held) }

// Admit implements engine.Front: it tells whether the server and the account have room for a message, which counts
// from now on. If the stream does not take it after all, the next count finds out.
func (s *stream) Admit(size, held int64) error {
	c := s.configuration()
	if s.js.full(c.Storage, held-s.counted.Load()) {
		s.count(held)
		s.js.tellFull(c.Storage)
		return api.ErrInsufficientResources
	}
	s.count(held + size)
	err := s.owner.admitMessage(c, 0, 0)
	if err != nil {
		s.count(held)
	}
	return err
}

// admitMessage tells whether the account has room for a message of a stream, of which so many bytes do not count yet.
func (a *account) admitMessage(c *api.StreamConfig, size, uncounted int64) error {
	l := a.limits.Load()
	limits, err := l.of(l.tier(c.Replicas))
	if err != nil {
		return err
	}
	limit := limits.MaxStorage
	if c.Storage == api.MemoryStorage {
		limit = limits.MaxMemory
	}
	if limit >= 0 && a.usage[c.Storage].Load()+uncounted+size > limit {
		return api.ErrAccountResourcesExceeded
	}
	return nil
}

// uncount takes a stream that is not served any more out of the usage, for good.
func (s *stream) uncount() {
	if s.engine == nil { // it could not be created
		return
	}
	s.engine.Held(func(int64) {
		s.count(0)
		s.uncounted = true
	})
}
