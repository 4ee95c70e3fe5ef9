package consumer

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/trellismq/trellis/internal/base/subjectindex"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/listing"
)

// index finds and counts the consumers of a set without visiting all of them. Set.mu guards it.
type index struct {
	byName  map[string]*Consumer
	byID    map[uint32]*Consumer
	visible btree.Map[string, *Consumer]

	// These cover only ordinary consumers. See [ordinary].
	ordinaryCount int
	byReplicas    map[int]int                    // counts by num_replicas
	byFilter      *subjectindex.Index[*Consumer] // nil unless the stream is a work queue, which never changes
}

// ordinary reports whether a consumer counts towards max_consumers and needs a work queue's subjects to itself. Those
// of mirrors and sources do not.
func ordinary(c *api.ConsumerConfig) bool { return !c.Direct && !c.Sourcing }

// filtersOrAll returns a consumer's filters, or ">" if it has none.
func filtersOrAll(c *api.ConsumerConfig) []string {
	if filters := c.Filters(); len(filters) > 0 {
		return filters
	}
	return []string{">"}
}

func (x *index) addConfig(c *Consumer, config *api.ConsumerConfig) {
	if ordinary(config) {
		x.ordinaryCount++
		if x.byReplicas == nil {
			x.byReplicas = make(map[int]int)
		}
		x.byReplicas[config.Replicas]++
		if x.byFilter != nil {
			x.byFilter.Add(c, filtersOrAll(config)...)
		}
	}
}

func (x *index) removeConfig(c *Consumer, config *api.ConsumerConfig) {
	if ordinary(config) {
		x.ordinaryCount--
		x.byReplicas[config.Replicas]--
		if x.byFilter != nil {
			x.byFilter.Remove(c, filtersOrAll(config)...)
		}
	}
}

func (s *Set) add(c *Consumer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastID++
	c.id = s.lastID
	s.byName[c.name], s.byID[c.id] = c, c
	s.addConfig(c, c.Config())
	if !c.hidden {
		s.visible.Set(c.name, c)
		s.accountTotal.Add(1)
	}
}

// remove may be called twice for a consumer that becomes inactive while its stream is deleted.
func (s *Set) remove(c *Consumer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID[c.id] != c {
		return
	}
	delete(s.byName, c.name)
	delete(s.byID, c.id)
	s.removeConfig(c, c.Config())
	if !c.hidden {
		s.visible.Delete(c.name)
		s.accountTotal.Add(-1)
	}
}

// reindex records that a consumer's configuration has changed from old to the current one.
func (s *Set) reindex(c *Consumer, old *api.ConsumerConfig) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeConfig(c, old)
	s.addConfig(c, c.Config())
}

// All returns the consumers, including hidden ones, sorted by name.
func (s *Set) All() []*Consumer {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.SortedFunc(maps.Values(s.byName), func(a, b *Consumer) int { return strings.Compare(a.name, b.name) })
}

// Visible returns the consumers that are not hidden, sorted by name.
func (s *Set) Visible() []*Consumer {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.visible.Values()
}

// Count returns the number of visible consumers.
func (s *Set) Count() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.visible.Len()
}

// Page returns up to limit visible consumers, sorted by name, from an offset.
func (s *Set) Page(offset, limit int) ([]*Consumer, api.Page) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return listing.Page(&s.visible, offset, limit)
}

// countOrdinary counts the ordinary consumers, including the claimed ones.
func (s *Set) countOrdinary(claimed configSet) (count int) {
	for config := range claimed {
		if ordinary(config) {
			count++
		}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return count + s.ordinaryCount
}

// streamIsFull reports whether the stream's limit leaves no room for config.
func (s *Set) streamIsFull(config *api.ConsumerConfig, claimed configSet) bool {
	limit := s.stream.MaxConsumers(config.Replicas)
	return limit > 0 && ordinary(config) && s.countOrdinary(claimed) >= limit
}

// tierIsFull reports whether the account's limit leaves no room for another consumer in the tier of config.
func (s *Set) tierIsFull(config *api.ConsumerConfig, claimed configSet) bool {
	tier, limit := s.stream.ConsumerTier(config.Replicas)
	if limit <= 0 || !ordinary(config) {
		return false
	}
	count := 0
	for claim := range claimed {
		if other, _ := s.stream.ConsumerTier(claim.Replicas); other == tier && ordinary(claim) {
			count++
		}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for replicas, n := range s.byReplicas {
		if other, _ := s.stream.ConsumerTier(replicas); other == tier {
			count += n
		}
	}
	return count >= limit
}

// competitors yields the configurations of the work queue's consumers, other than self, whose filters overlap those of
// config, and all claimed ones. self may be nil.
func (s *Set) competitors(config *api.ConsumerConfig, self *Consumer, claimed configSet) iter.Seq[*api.ConsumerConfig] {
	return func(yield func(*api.ConsumerConfig) bool) {
		for claim := range claimed {
			if !yield(claim) {
				return
			}
		}
		s.mu.RLock()
		defer s.mu.RUnlock()
		for c := range s.byFilter.Overlapping(filtersOrAll(config)...) {
			if c != self && !yield(c.Config()) {
				return
			}
		}
	}
}
