package meta

import (
	"cmp"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strings"
)

// excludeTag keeps new streams off a server.
const excludeTag = "!jetstream"

// selection asks for the members of a stream.
type selection struct {
	spec    *Spec
	isNew   bool // no data has to be copied
	cluster string
	keep    []string // members that stay, whatever they are like
	prefer  []string // servers that hold the stream already
	avoid   []string
	tags    []string // besides those of the placement
}

// candidate is a server that could take a replica.
type candidate struct {
	*serverRecord
	load
	holds, online, writable bool
	free                    int64
	fullness                fullness
}

// fullness is how a server would stand with its limit if it had a replica of a stream. Less is better.
type fullness int

const (
	hasRoom    fullness = iota
	nearlyFull          // less than a tenth would be left
	overfull            // the replica could not catch up
)

// choose returns spec.Replicas servers, beginning with those to keep.
func (s *step) choose(q selection) ([]string, error) {
	why := &PlacementError{NoServers: true}
	tags := slices.Concat(q.spec.Placement.Tags, q.tags)
	var candidates []candidate
	for _, name := range slices.Sorted(maps.Keys(s.servers)) {
		record := s.member(name)
		if record == nil || record.Cluster != q.cluster {
			continue
		}
		why.NoServers = false
		if slices.Contains(q.keep, name) || slices.Contains(q.avoid, name) {
			continue
		}
		c := candidate{
			serverRecord: record, load: s.loads[name], holds: slices.Contains(q.prefer, name), online: s.online(name),
		}
		c.writable = record.CanWrite(q.spec.Store)
		c.free = s.free(&c, q.spec)
		c.fullness = s.fullnessOf(&c, q.spec)
		info := &record.ServerInfo
		if matchesTags(info, tags, why) && s.hasStore(q.spec, info, why) && s.fits(&c, &q, why) {
			candidates = append(candidates, c)
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		return compareCandidates(&a, &b, q.spec.Replicas > 1)
	})

	chosen, unique := slices.Clone(q.keep), s.uniqueTags(tags, q.keep)
	for i := range candidates {
		if len(chosen) >= q.spec.Replicas {
			break
		}
		if unique.claim(&candidates[i].ServerInfo) {
			chosen = append(chosen, candidates[i].Name)
		} else {
			why.NotUnique = true
		}
	}
	online := len(slices.DeleteFunc(slices.Clone(chosen), func(name string) bool { return !s.online(name) }))
	why.Offline = online < len(chosen)
	if len(chosen) < q.spec.Replicas || online <= len(chosen)/2 {
		s.explainRename(&q, why)
		return nil, why
	}
	return chosen, nil
}

func matchesTags(server *ServerInfo, tags []string, why *PlacementError) bool {
	if server.hasTag(excludeTag) {
		why.Excluded = true
		return false
	}
	add := func(list *[]string, tag string) bool {
		if !slices.Contains(*list, tag) {
			*list = append(*list, tag)
		}
		return false
	}
	for _, tag := range tags {
		if name, excluded := strings.CutPrefix(tag, "!"); excluded && server.hasTag(name) {
			return add(&why.ExcludedTags, name)
		} else if !excluded && !server.hasTag(name) {
			return add(&why.MissingTags, name)
		}
	}
	return true
}

// free returns the bytes that a server neither uses nor has reserved, of those that limit a stream.
func (s *step) free(c *candidate, spec *Spec) int64 {
	capacity := c.capacityFor(spec)
	if capacity < 0 {
		return math.MaxInt64
	}
	taken := max(s.reservedOn(&c.ServerInfo, spec.Memory), s.peers[c.Name].localBytes(spec.Memory))
	return max(capacity-taken, 0)
}

func (s *step) fullnessOf(c *candidate, spec *Spec) fullness {
	limit := c.store(spec.Memory).Capacity // it also stops a stream in a tiered store
	left := limit - s.peers[c.Name].localBytes(spec.Memory)
	staysLocal := c.capacityFor(spec) >= 0
	if existing := s.accounts[spec.Account][spec.Name]; existing != nil && staysLocal && !c.holds {
		left -= s.usage.bytesOf(existing.ID)
	}
	switch {
	case limit < 0 || left >= limit/10:
		return hasRoom
	case left > 0:
		return nearlyFull
	}
	return overfull
}

func (s *step) fits(c *candidate, q *selection, why *PlacementError) bool {
	switch spec := q.spec; {
	case c.holds:
		return true
	case s.keepsAbandoned(c.Name, spec):
		why.Abandoned = true
	case (spec.Replicas > 1 || !q.isNew) && !s.takesReplica(spec, &c.ServerInfo):
		why.Shared = true
	case spec.Replicas == 1 && c.awaitsVolume(spec):
		why.NoVolume = true
	case c.free < max(spec.MaxBytes, 1):
		why.NoStorage = true
	case spec.Replicas > 1 && c.MaxGroups > 0 && c.groups >= c.MaxGroups:
		why.TooMany = true
	default:
		return true
	}
	return false
}

// takesReplica reports whether a server would keep a copy of a stream in a store that is not shared.
func (s *state) takesReplica(spec *Spec, server *ServerInfo) bool {
	return s.sharedStore(spec, server) == "" || spec.Store == "" && server.store(spec.Memory).Incarnation != 0
}

// compareCandidates orders the best first. Free space counts in powers of two, so that a few bytes more do not attract
// every new stream.
func compareCandidates(a, b *candidate, replicated bool) int {
	first := func(a, b bool) int { return cmp.Compare(rank(a), rank(b)) }
	groups := 0
	if replicated {
		groups = cmp.Compare(a.groups, b.groups)
	}
	return cmp.Or(
		first(a.online, b.online), first(!a.LameDuck, !b.LameDuck), first(a.holds, b.holds),
		first(a.writable, b.writable), cmp.Compare(a.fullness, b.fullness), groups,
		cmp.Compare(bits.Len64(uint64(b.free)), bits.Len64(uint64(a.free))), cmp.Compare(a.streams, b.streams),
	)
}

// uniqueTags gives each tag with a prefix to one member only.
type uniqueTags struct {
	prefix string // empty allows everything
	taken  map[string]bool
}

func (s *step) uniqueTags(placementTags, members []string) uniqueTags {
	u := uniqueTags{prefix: strings.ToLower(s.self.UniqueTag), taken: make(map[string]bool)}
	hasPrefix := func(tag string) bool { return strings.HasPrefix(strings.ToLower(tag), u.prefix) }
	if slices.ContainsFunc(placementTags, hasPrefix) {
		u.prefix = ""
	}
	for _, name := range members {
		if record := s.servers[name]; record != nil {
			u.claim(&record.ServerInfo)
		}
	}
	return u
}

func (u uniqueTags) claim(server *ServerInfo) bool {
	if u.prefix == "" {
		return true
	}
	for _, tag := range server.Tags {
		tag = strings.ToLower(tag)
		if strings.HasPrefix(tag, u.prefix) {
			taken := u.taken[tag]
			u.taken[tag] = true
			return !taken
		}
	}
	return false
}

// chooseCluster is choose in the cluster of the placement. Without one, it tries the given cluster and then the others,
// except those of observers.
func (s *step) chooseCluster(q selection) (members []string, cluster string, err error) {
	clusters := s.clustersNamed(cmp.Or(q.spec.Placement.Cluster, q.cluster, s.self.Cluster), q.cluster)
	if q.spec.Placement.Cluster == "" {
		for _, name := range slices.Sorted(maps.Keys(s.servers)) {
			record := s.member(name)
			if record != nil && !record.Observer && !slices.Contains(clusters, record.Cluster) {
				clusters = append(clusters, record.Cluster)
			}
		}
	}
	for _, q.cluster = range clusters {
		members, failure := s.choose(q)
		if failure == nil {
			return members, q.cluster, nil
		}
		err = cmp.Or(err, failure)
	}
	return nil, "", err
}

// clustersNamed returns the clusters that have a name or that alias, the preferred one first. Several single leaf nodes
// can share an alias, but they have no routes, so each remains a cluster of its own.
func (s *step) clustersNamed(name, preferred string) (clusters []string) {
	for _, server := range slices.Sorted(maps.Keys(s.servers)) {
		record := s.member(server)
		switch {
		case record == nil || !record.InCluster(name) || slices.Contains(clusters, record.Cluster):
		case record.Cluster == preferred:
			clusters = slices.Insert(clusters, 0, record.Cluster)
		default:
			clusters = append(clusters, record.Cluster)
		}
	}
	if len(clusters) == 0 {
		return []string{name} // choose explains that it has no servers
	}
	return clusters
}

// leaderFirst puts the online member that leads the fewest streams in front.
func (s *step) leaderFirst(members []string) {
	slices.SortStableFunc(members, func(a, b string) int {
		return cmp.Or(s.onlineFirst(a, b), cmp.Compare(s.loads[a].leaders, s.loads[b].leaders))
	})
}

func (s *step) onlineFirst(a, b string) int { return cmp.Compare(rank(s.online(a)), rank(s.online(b))) }

// rank orders true before false.
func rank(first bool) int {
	if first {
		return 0
	}
	return 1
}

// Successors returns the servers among candidates that may take over from a leader, as a step-down request asks: the
// preferred one first, if it is online. The others follow the leader in a ring. So if the caller takes the first, as
// the meta group does, repeated step-downs visit all of them in turn. The error is a [StepDownError].
func (c *Cluster) Successors(leader string, candidates []string, preferred string, p Placement) ([]string, error) {
	switch {
	case preferred == leader:
		// This comes first, because the candidates need not include the leader.
		return nil, StepDownError(`preferred server "` + preferred + `" is already leader`)
	case preferred != "" && !slices.Contains(candidates, preferred):
		return nil, StepDownError(`preferred server "` + preferred + `" not known`)
	}
	servers := c.Servers()
	afterLeader := slices.IndexFunc(servers, func(s Server) bool { return s.Name == leader }) + 1
	ring := slices.Concat(servers[afterLeader:], servers[:afterLeader])
	var suitable []string
	for _, s := range ring {
		switch {
		case s.Name == leader || !slices.Contains(candidates, s.Name):
			// It is not one of the servers that the caller can hand over to.
		case !s.Online:
			// It cannot take over now. If it is the preferred one, the others are tried instead.
		case s.Name == preferred:
			// The request names it, which outweighs the placement and its lame duck mode.
			suitable = slices.Insert(suitable, 0, s.Name)
		case s.LameDuck:
			// It is about to stop, and would have to hand over again.
		case p.Matches(&s.ServerInfo):
			suitable = append(suitable, s.Name)
		}
	}
	if len(suitable) == 0 {
		return nil, StepDownError("no replacement peer connected")
	}
	return suitable, nil
}

// Matches reports whether a server has the cluster and the tags of the placement. Unlike in matchesTags, excludeTag
// does not count: it keeps only new streams away.
func (p Placement) Matches(server *ServerInfo) bool {
	if p.Cluster != "" && !server.InCluster(p.Cluster) {
		return false
	}
	for _, tag := range p.Tags {
		name, excluded := strings.CutPrefix(tag, "!")
		required := !excluded
		if server.hasTag(name) != required {
			return false
		}
	}
	return true
}

// Room is what a server has left of its capacity, in bytes.
type Room struct{ Unreserved, Unused int64 }

// Room returns what each member has left for a stream, ordered by name. It returns nil if one has no limit.
func (c *Cluster) Room(spec *Spec) (all []Room) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, server := range c.serversLocked() {
		capacity := server.capacityFor(spec)
		if capacity < 0 {
			return nil
		}
		all = append(all, Room{
			Unreserved: capacity - c.state.reservedOn(&server.ServerInfo, spec.Memory),
			Unused:     capacity - c.peers[server.Name].localBytes(spec.Memory),
		})
	}
	return all
}

// HasRoomFor reports whether a server's limit has room for a further stream of some size, as far as this one knows.
func (c *Cluster) HasRoomFor(server *ServerInfo, spec *Spec, bytes int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	limit := server.store(spec.Memory).Capacity
	if server.capacityFor(spec) < 0 {
		bytes = 0 // they are uploaded
	}
	return limit < 0 || bytes < limit-c.peers[server.Name].localBytes(spec.Memory)
}
