package meta

import (
	"encoding/binary"
	"slices"
)

// A server that is restored from a backup can bring back a stream that was deleted long ago. The cluster must tell that
// from a stream that it never had, which it adopts. Rather than keep a tombstone for each stream, it numbers the IDs
// that it issues: such an ID without an assignment belongs to a deleted stream.

// An issued ID has three parts of this size: the key of its series, its number, and random bytes.
const idPartBytes = 5

// series is the IDs that one server has issued since its start. A rescue or a restore may lose the latest of them. So
// only that server continues the series, and only while the metadata has all of it: no number is issued twice.
type series struct {
	Key        uint64 `json:"key"`
	Generation uint64 `json:"generation,omitempty"`
	Issued     uint64 `json:"issued"`
}

const idPartMask = 1<<(8*idPartBytes) - 1

// maxSeries bounds the cluster's record, which every step writes. Beyond it, the series that has gone longest without a
// creation or a deletion is forgotten. Old copies of its deleted streams then count as unknown, and are kept.
const maxSeries = 128

// renewSeries stores a series as the most recently used one.
func (s *step) renewSeries(used series) {
	others := slices.DeleteFunc(slices.Clone(s.series), func(other series) bool { return other.Key == used.Key })
	s.series = append(others[max(len(others)+1-maxSeries, 0):], used)
}

// renewSeriesOf is renewSeries for the series of an ID.
func (s *step) renewSeriesOf(id ID) {
	if i := slices.IndexFunc(s.series, func(other series) bool { return other.Key == idPart(id, 0) }); i >= 0 {
		s.renewSeries(s.series[i])
	}
}

// issueID returns the ID for a new stream. The step records it.
func (s *step) issueID() (id ID) {
	current := &s.ownSeries
	if current.Generation != s.generation || !slices.Contains(s.series, *current) {
		*current = series{Key: s.random() & idPartMask, Generation: s.generation}
	}
	current.Issued++
	s.renewSeries(*current)
	for i, part := range [...]uint64{current.Key, current.Issued, s.random()} {
		copy(id[i*idPartBytes:], binary.BigEndian.AppendUint64(nil, part)[8-idPartBytes:])
	}
	return id
}

// issued reports whether a committed step has issued an ID.
func (r *clusterRecord) issued(id ID) bool {
	key, number := idPart(id, 0), idPart(id, 1)
	return slices.ContainsFunc(r.Series, func(s series) bool { return s.Key == key && number <= s.Issued })
}

func idPart(id ID, i int) (part uint64) {
	for _, b := range id[i*idPartBytes:][:idPartBytes] {
		part = part<<8 | uint64(b)
	}
	return part
}

// Disowns reports whether a committed change has deleted a stream, or has taken it from this server. A copy that the
// server has nevertheless comes from a backup, and must be deleted. Call [Cluster.Barrier] first.
func (c *Cluster) Disowns(id ID) bool {
	generation := c.Generation()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.disowns(c.name, id, generation)
}

// IsDeleted reports whether a committed change has deleted a stream. That is false for one that the cluster has never
// had, or that it has yet to adopt.
func (c *Cluster) IsDeleted(id ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.state.streams[id]; a != nil {
		return a.Deleted
	}
	return c.state.cluster.issued(id)
}

func (s *state) disowns(server string, id ID, generation uint64) bool {
	a := s.streams[id]
	switch {
	case a == nil:
		return s.cluster.issued(id)
	case a.Deleted:
		return true
	}
	// A rescue may have lost a change that gave the stream back to the server.
	releasedIn, released := a.Released[server]
	return a.Role(server) == Unrelated && released && releasedIn == generation
}
