package jetstream

import (
	"sync/atomic"

	"github.com/tidwall/btree"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/nameindex"
	"github.com/trellismq/trellis/internal/base/subjectindex"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/listing"
)

// catalog indexes the served streams of an account, so that no API request has to visit all of them. account.mu guards
// it.
type catalog struct {
	byName    btree.Map[string, *stream] // also finds a stream by its position
	bySubject subjectindex.Index[*stream]
	reserved  [storageTypes]int64 // sum of the streams' reservations
	local     [storageTypes]int64 // the part of it that is not in tiered stores
	// serverReserved is the server's sum, which includes local. It is nil unless the account is enabled.
	serverReserved *storageBytes
	// names caches byName for searches. It is nil after a change, and is set under the read lock.
	names atomic.Pointer[nameindex.Index[namedStream]]
}

func (c *catalog) add(s *stream) {
	c.byName.Set(s.Name, s)
	c.names.Store(nil)
	c.bySubject.Add(s, s.Config().Subjects...)
	s.reservedLocally = s.js.localReservation(s.Config())
	c.reserve(s.Config().Storage, reservation(s.Config()), s.reservedLocally)
}

// remove takes the configuration with which the stream was added.
func (c *catalog) remove(s *stream, config *api.StreamConfig) {
	c.byName.Delete(s.Name)
	c.names.Store(nil)
	c.bySubject.Remove(s, config.Subjects...)
	c.reserve(config.Storage, -reservation(config), -s.reservedLocally)
}

func (c *catalog) reserve(storage api.Storage, bytes, local int64) {
	c.reserved[storage] += bytes
	c.local[storage] += local
	if c.serverReserved != nil {
		c.serverReserved[storage].Add(local)
	}
}

// detach takes the account's reservations out of the server's sum for good.
func (c *catalog) detach() {
	if c.serverReserved != nil {
		for storage, bytes := range c.local {
			c.serverReserved[storage].Add(-bytes)
		}
		c.serverReserved = nil
	}
}

func (a *account) add(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams.add(s)
}

func (a *account) remove(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams.remove(s, s.Config())
}

// reindex records that the configuration of a stream has changed from old to the current one.
func (a *account) reindex(s *stream, old *api.StreamConfig) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams.remove(s, old)
	a.streams.add(s)
}

// sortedStreams returns the served streams, sorted by name.
func (a *account) sortedStreams() []*stream {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.streams.byName.Values()
}

// nameIndex returns the served streams, sorted by name.
func (a *account) nameIndex() *nameindex.Index[namedStream] {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if index := a.streams.names.Load(); index != nil {
		return index
	}
	all := make([]namedStream, 0, a.streams.byName.Len())
	a.streams.byName.Scan(func(name string, s *stream) bool {
		all = append(all, namedStream{name, s})
		return true
	})
	index := nameindex.New(all, namedStream.streamName)
	a.streams.names.Store(index)
	return index
}

// reservations returns the number of served streams and the bytes that they reserve, by storage type.
func (a *account) reservations() (streams int, bytes [storageTypes]int64) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.streams.byName.Len(), a.streams.reserved
}

// overlaps reports whether another stream of the account captures some of a resolved configuration's subjects.
func (a *account) overlaps(c *api.StreamConfig) bool {
	a.mu.RLock()
	defer a.mu.RUnlock()
	for s := range a.streams.bySubject.Overlapping(c.Subjects...) {
		if s.Name != c.Name {
			return true
		}
	}
	return false
}

// page returns up to limit streams, sorted by name, from an offset. A filter, unless it is empty, selects the streams
// that capture some of its subjects.
func (a *account) page(filter string, offset, limit int) ([]*stream, api.Page) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	matches := &a.streams.byName
	if filter != "" {
		matches = new(btree.Map[string, *stream])
		if subject.ValidSubscription(filter) {
			for s := range a.streams.bySubject.Overlapping(filter) {
				matches.Set(s.Name, s)
			}
		}
	}
	return listing.Page(matches, offset, limit)
}
