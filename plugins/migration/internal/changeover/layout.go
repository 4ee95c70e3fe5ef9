package changeover

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// gathering is the servers that are present, and what they offer. All that follows from it is deterministic, so that
// servers which see the same gathering agree without a leader.
type gathering struct {
	servers     []string // sorted; includes those without a source
	offering    []string // sorted
	directories []*foundDirectory
	meta        *natsstore.Meta // the latest; may be nil
	digest      string
	wanted      bool
	size        int // of the former cluster
	needed      int // directories and servers that must be present
}

// foundDirectory is the directory of one former server.
type foundDirectory struct {
	*directory
	reader string // the server that can read it
	heir   string // the server that takes its streams; may be empty for a copy
}

// gather combines the offers of servers. A server without a source has a nil offer.
func gather(offers map[string]*offer) *gathering {
	g := &gathering{servers: slices.Sorted(maps.Keys(offers))}
	sum := sha256.New()
	var copies []*foundDirectory
	for _, server := range g.servers {
		o := offers[server]
		fmt.Fprintf(sum, "%q\n", server)
		if o == nil {
			continue
		}
		fmt.Fprintln(sum, o.Digest)
		g.offering = append(g.offering, server)
		g.wanted = g.wanted || o.Wanted
		g.size = max(g.size, o.Servers)
		g.needed = max(g.needed, o.Enough)
		for _, d := range o.Directories {
			if d.Peer == "" {
				g.directories = append(g.directories, &foundDirectory{d, server, server})
			} else {
				copies = append(copies, &foundDirectory{directory: d, reader: server})
			}
		}
	}
	g.digest = hex.EncodeToString(sum.Sum(nil)[:16])
	g.needed = cmp.Or(g.needed, g.size)
	g.addCopies(copies)
	for _, d := range g.directories {
		g.meta = later(g.meta, d.Meta)
	}
	return g
}

// addCopies adds the copies of those directories that their own servers do not offer. The heir of each is a server
// without a directory, by preference the one that its folder is named after.
func (g *gathering) addCopies(copies []*foundDirectory) {
	free := slices.Clone(g.servers)
	for _, d := range g.directories {
		free = slices.DeleteFunc(free, func(server string) bool { return server == d.heir })
	}
	for _, c := range copies {
		if slices.ContainsFunc(g.directories, func(d *foundDirectory) bool { return d.ID == c.ID }) {
			continue
		}
		g.directories = append(g.directories, c)
		if i := slices.Index(free, c.Peer); i >= 0 {
			c.heir = c.Peer
			free = slices.Delete(free, i, i+1)
		}
	}
	for _, d := range g.directories {
		if d.heir == "" && len(free) > 0 {
			d.heir, free = free[0], free[1:]
		}
	}
}

// complete reports whether no server is missing. If none was told to import, their directories do not matter.
func (g *gathering) complete() bool {
	return len(g.servers) >= g.needed && (len(g.directories) >= g.needed || !g.wanted)
}

// partialToken returns the decision to go on with these servers and directories alone.
func (g *gathering) partialToken() string {
	var ids []string
	for _, d := range g.directories {
		ids = append(ids, d.ID)
	}
	return tokenOf(partial, fmt.Appendf(nil, "%q %q", g.servers, ids))
}

// placedStream is a stream with the server that imports it, and those that it belongs on.
type placedStream struct {
	*sourceStream
	importer string
	servers  []string // the leader first; may be fewer than its replicas

	found []*foundDirectory // parallel to read
}

// layOut places every stream, in the order of their keys.
func (g *gathering) layOut() (streams []*placedStream) {
	if !g.wanted {
		return nil
	}
	byKey, defined := make(map[string]*placedStream), assignments(g.meta)
	add := func(account, name string) *placedStream {
		key := keyOf(account, name)
		if byKey[key] == nil {
			byKey[key] = &placedStream{sourceStream: &sourceStream{account: account, name: name, defined: defined[key]}}
		}
		return byKey[key]
	}
	for _, d := range g.directories {
		for _, r := range d.Replicas {
			s := add(r.Account, r.Name)
			s.read = append(s.read, r.Stream)
			s.fingerprints = append(s.fingerprints, r.Fingerprint)
			s.found = append(s.found, d)
		}
	}
	for _, a := range defined {
		if a.Memory {
			add(a.Account, a.Name)
		}
	}
	leads := make(map[string]int)
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		g.place(byKey[key], leads)
		streams = append(streams, byKey[key])
	}
	return streams
}

// inMemory reports whether the stream has only a definition.
func (s *placedStream) inMemory() bool { return len(s.read) == 0 }

// place chooses a stream's servers, its leader and its importer. leads counts the replicated streams that each server
// leads so far.
func (g *gathering) place(s *placedStream, leads map[string]int) {
	able, config := g.ableToImport(s)
	var settings struct {
		Replicas int `json:"num_replicas"`
	}
	_ = json.Unmarshal(config, &settings) // the importer reports an invalid configuration
	s.servers = g.formerServers(s, able, max(settings.Replicas, 1))
	rank := func(server string) int { // a leader that imports the stream itself needs no transfer
		if slices.Contains(able, server) {
			return 2 * leads[server]
		}
		return 2*leads[server] + 1
	}
	slices.SortStableFunc(s.servers, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	s.importer = able[0]
	if i := slices.IndexFunc(s.servers, func(server string) bool { return slices.Contains(able, server) }); i >= 0 {
		s.importer = s.servers[i]
	}
	if len(s.servers) > 0 && settings.Replicas > 1 {
		leads[s.servers[0]]++
	}
}

// ableToImport returns the servers that can read one of the most advanced replicas of a stream, or the latest
// definition of a memory stream. There is at least one. It also returns the configuration.
func (g *gathering) ableToImport(s *placedStream) (servers []string, config []byte) {
	if s.inMemory() {
		for _, d := range g.directories {
			if d.Meta != nil && sameDefinition(d.Meta, s.defined) {
				servers = append(servers, d.reader)
			}
		}
		return servers, s.defined.Config
	}
	compare := replicaOrder(s.read)
	best := slices.MaxFunc(s.read, compare)
	for i, r := range s.read {
		if compare(r, best) == 0 {
			servers = append(servers, s.found[i].reader)
		}
	}
	return servers, best.Config
}

func sameDefinition(m *natsstore.Meta, want *natsstore.Assignment) bool {
	i, found := slices.BinarySearchFunc(m.Streams, want, natsstore.CompareAssignments)
	sameConsumer := func(a, b *natsstore.Consumer) bool { return slices.Equal(a.Config, b.Config) }
	return found && slices.Equal(m.Streams[i].Config, want.Config) &&
		slices.EqualFunc(m.Streams[i].Consumers, want.Consumers, sameConsumer)
}

// formerServers returns up to so many of the present servers that held a stream, going by the files and by the meta
// group. Either may be out of date, and the servers may have new names.
func (g *gathering) formerServers(s *placedStream, able []string, replicas int) []string {
	const (
		hasCopy  = 2
		assigned = 4
		hasFiles = 4
	)
	evidence := make(map[string]int)
	for _, d := range s.found {
		if d.Peer == "" {
			evidence[d.heir] += hasFiles
		} else if d.heir != "" {
			evidence[d.heir] += hasCopy
		}
	}
	for _, server := range g.servers {
		if s.defined != nil && slices.Contains(s.defined.Peers, broker.ShortHash(server)) {
			evidence[server] += assigned
		}
		if evidence[server] > 0 && slices.Contains(able, server) || s.inMemory() && replicas >= len(g.servers) {
			evidence[server]++
		}
	}
	servers := slices.Sorted(maps.Keys(evidence))
	slices.SortStableFunc(servers, func(a, b string) int { return cmp.Compare(evidence[b], evidence[a]) })
	return servers[:min(len(servers), replicas)]
}

// readBy returns the stream with a most advanced replica that a server can read in front, where a merge prefers it.
func (s *placedStream) readBy(server string) *sourceStream {
	source := *s.sourceStream
	source.read = nil
	var others []*natsstore.Stream
	for i, r := range s.read {
		if s.found[i].reader == server {
			source.read = append(source.read, r)
		} else {
			others = append(others, r)
		}
	}
	source.read = append(source.read, others...)
	return &source
}

// size estimates the bytes that one replica of the stream takes.
func (s *placedStream) size() (bytes int64) {
	for _, r := range s.read {
		bytes = max(bytes, min(int64(r.State.Bytes+perMessageOverhead*r.State.Messages), 2*r.StoredBytes))
	}
	return bytes
}
