package meta

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// ID identifies a stream, or a cluster. It converts to consensus.GroupID.
type ID [15]byte

func randomID(random func() uint64) (id ID) {
	binary.BigEndian.PutUint64(id[:], random())
	binary.BigEndian.PutUint64(id[len(id)-8:], random())
	return id
}

// String returns the ID in hexadecimal.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(id)) {
		return fmt.Errorf("an ID has %d hexadecimal digits, not %d", hex.EncodedLen(len(id)), len(text))
	}
	_, err := hex.Decode(id[:], text)
	return err
}

// Placement restricts the servers of a stream or of a leader.
type Placement struct {
	Cluster string `json:"cluster,omitempty"`
	// Tags are all required, without regard to case. A tag that begins with "!" excludes the servers that have it.
	Tags []string `json:"tags,omitempty"`
}

// Equal reports whether two placements are written the same.
func (p Placement) Equal(q Placement) bool {
	return p.Cluster == q.Cluster && slices.Equal(p.Tags, q.Tags)
}

// Spec is what a client asks of a stream.
type Spec struct {
	Account string `json:"account"`
	Name    string `json:"name"`
	// Config is the frontend's configuration of the stream. This package does not read it.
	Config []byte `json:"config,omitempty"`
	// Subjects may not overlap those of another stream of the account.
	Subjects  []string  `json:"subjects,omitempty"`
	Replicas  int       `json:"replicas"` // at least 1
	Memory    bool      `json:"memory,omitempty"`
	MaxBytes  int64     `json:"max_bytes,omitempty"` // reserved on each member if positive
	Placement Placement `json:"placement,omitzero"`
	// Store is the store that the stream asks for by name, if any.
	Store string `json:"store,omitempty"`
}

// Assignment places a stream on servers. Its slices and maps are shared and must not be modified.
type Assignment struct {
	Spec
	ID      ID        `json:"id"`
	Created time.Time `json:"created"`
	// Revision rises with every change, across all assignments of the cluster.
	Revision uint64 `json:"revision"`
	// Deleted marks a tombstone, which has no members. It goes away when Obsolete is empty, unless the stream was
	// adopted; see [Cluster.Disowns].
	Deleted bool `json:"deleted,omitempty"`

	// Cluster is the name of the members' cluster.
	Cluster string `json:"cluster"`
	// Members are the servers that should hold a replica. The first one is the preferred first leader. There are fewer
	// than Replicas while a removed server has no replacement.
	Members []string `json:"members,omitempty"`
	// Leaving are former members, which keep their replicas running until the change has converged.
	Leaving []string `json:"leaving,omitempty"`
	// Obsolete are the servers that must delete their copy and call [Cluster.Release], each with the revision that
	// decided it. A server that is also a member again deletes its old copy first.
	Obsolete map[string]uint64 `json:"obsolete,omitempty"`
	// Released are the servers that have been obsolete, or whose copies a shared store has replaced, each with the meta
	// group's generation at its last release.
	Released map[string]uint64 `json:"released,omitempty"`
	// Evacuated is the server that must not fill the place that it has left, while that place is empty and the server
	// has not been removed.
	Evacuated string `json:"evacuated,omitempty"`
	// Restarting is set from the loss of the stream's only copy until the new member has started it empty.
	Restarting bool `json:"restarting,omitempty"`
	// Abandoned are the removed servers that may still have such a copy. They get no replica until it is gone.
	Abandoned []string `json:"abandoned,omitempty"`
	// Change is set from a change of the members until [Cluster.Converged].
	Change *Change `json:"change,omitempty"`
	// StoreMove is set from a change of Store until all members have their copies there.
	StoreMove *StoreMove `json:"store_move,omitempty"`
	// NamedStore is the store that the stream's configuration names, once [Cluster.RedirectStore] has changed Store.
	NamedStore string `json:"named_store,omitempty"`

	// Founders is the first configuration of the stream's group. A stream that was created with one replica, or
	// adopted, has that one. Use BootstrapFor and Origin to read it.
	Founders []consensus.Member `json:"founders,omitempty"`
	// Retired are the founders that have left since, and so may never bootstrap again.
	Retired []string `json:"retired,omitempty"`
	// Lineage rises whenever the stream has shrunk to one server, which ends its group. It is
	// consensus.GroupOptions.Lineage; a running replica of a lower one must be made local before it is replicated
	// again.
	Lineage uint64 `json:"lineage,omitempty"`
	// SharedStore names the store that holds the stream if several servers can open it. Its owner is the only member.
	SharedStore string `json:"shared_store,omitempty"`
	// Adoption is set if the stream comes from the copies of another cluster.
	Adoption *Adoption `json:"adoption,omitempty"`
}

// Change describes a change of members in progress, and what [Cluster.CancelChange] restores.
type Change struct {
	Started time.Time `json:"started"`
	// Move is set if the stream changes servers rather than only its number of replicas.
	Move      bool      `json:"move,omitempty"`
	Members   []string  `json:"members"`
	Cluster   string    `json:"cluster"`
	Replicas  int       `json:"replicas"`
	Placement Placement `json:"placement,omitzero"`
	// Sole are the servers that the change has made the only member at some time.
	Sole []string `json:"sole,omitempty"`
}

// Role is what an assignment asks of one server.
type Role uint8

// The roles.
const (
	// Unrelated servers hold no replica. If one has data of the stream nevertheless, see [Cluster.Disowns].
	Unrelated Role = iota
	// Member servers run a replica.
	Member
	// Leaving servers run a replica if they have one.
	Leaving
	// Obsolete servers delete their copy once [Cluster.Current] is true, and then call [Cluster.Release].
	Obsolete
)

// Role returns what the assignment asks of a server.
func (a *Assignment) Role(server string) Role {
	switch _, obsolete := a.Obsolete[server]; {
	case obsolete:
		return Obsolete
	case slices.Contains(a.Members, server):
		return Member
	case slices.Contains(a.Leaving, server):
		return Leaving
	}
	return Unrelated
}

// Holders returns the members and the leaving servers.
func (a *Assignment) Holders() []string { return slices.Concat(a.Members, a.Leaving) }

// Replicated reports whether the stream needs a group: it has several members, or is changing them.
func (a *Assignment) Replicated() bool { return len(a.Members) > 1 || a.Change != nil }

// BootstrapFor returns the configuration with which a replica without stored state founds the stream's group, or nil if
// it must wait to be added.
func (a *Assignment) BootstrapFor(self consensus.Member) []consensus.Member {
	if !slices.Contains(a.Founders, self) || slices.Contains(a.Retired, self.Server) {
		return nil
	}
	return a.Founders
}

// Origin returns the server that last held the stream alone, or "" if the stream has had a group since its creation.
// When the stream gains members, this server turns its data into a group of one, and the others wait to be added.
func (a *Assignment) Origin() string {
	if len(a.Founders) != 1 {
		return ""
	}
	return a.Founders[0].Server
}

// clone returns a copy whose lists of servers may be modified.
func (a *Assignment) clone() *Assignment {
	b := *a
	b.Members = slices.Clone(a.Members)
	b.Leaving = slices.Clone(a.Leaving)
	b.Retired = slices.Clone(a.Retired)
	b.Abandoned = slices.Clone(a.Abandoned)
	b.Obsolete = maps.Clone(a.Obsolete)
	b.Released = maps.Clone(a.Released)
	return &b
}

// setMembers starts a change of members, or redirects the one in progress. old is the assignment before the request.
func (a *Assignment) setMembers(old *Assignment, members []string, move bool, now time.Time) {
	if sameServers(a.Members, members) {
		return
	}
	change := Change{
		Started: now, Members: old.Members, Cluster: old.Cluster, Replicas: old.Replicas, Placement: old.Placement,
	}
	if old.Change != nil {
		change = *old.Change
	}
	change.Move = change.Move || move
	if len(members) == 1 {
		change.Sole = append(without(change.Sole, members[0]), members[0])
	}
	a.Leaving = without(a.Holders(), members...)
	a.Members = members
	a.Change = &change
}

// discard tells servers to delete their copies.
func (a *Assignment) discard(servers []string, revision uint64) {
	for _, server := range servers {
		if a.Obsolete == nil {
			a.Obsolete = make(map[string]uint64)
		}
		a.Obsolete[server] = revision
		founder := slices.ContainsFunc(a.Founders, func(m consensus.Member) bool { return m.Server == server })
		if founder && !slices.Contains(a.Retired, server) {
			a.Retired = append(a.Retired, server)
		}
	}
}

// release notes that a server has deleted its obsolete copy.
func (a *Assignment) release(server string, generation uint64) {
	delete(a.Obsolete, server)
	a.noteReleased(server, generation)
}

// noteReleased makes any copy that a server has while it is no holder an old one; see [Cluster.Disowns].
func (a *Assignment) noteReleased(server string, generation uint64) {
	if a.Released == nil {
		a.Released = make(map[string]uint64)
	}
	a.Released[server] = generation
}

// without returns a copy of list that lacks the given servers.
func without(list []string, servers ...string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(servers, s) })
}

func sameServers(a, b []string) bool { return len(a) == len(b) && len(without(a, b...)) == 0 }
