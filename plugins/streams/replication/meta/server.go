package meta

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// The format levels that matter today. A server refuses stored metadata of a higher level than it knows.
const (
	// baseLevel is the lowest level that a leader writes. It raises older metadata with its first step, since every
	// server that can join knows this level; see release.go.
	baseLevel = 3
	// sharedMoveLevel records that a stream has moved into or out of a shared store. Only such a move raises a cluster
	// to it.
	sharedMoveLevel = 4
	// lastOptionalLevel is the highest level to which an upgrade does not raise a cluster. It has no format of its own.
	lastOptionalLevel = 5
	// FormatLevel is the highest format of replicated data that this server can read and write.
	FormatLevel = 5
)

// ServerInfo is what a server says of itself.
type ServerInfo struct {
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
	// Alias is another name by which a placement can ask for Cluster.
	Alias string   `json:"alias,omitempty"`
	Tags  []string `json:"tags,omitempty"`
	// UniqueTag is a tag prefix in which the members of a stream must differ. The leader's setting applies.
	UniqueTag string `json:"unique_tag,omitempty"`
	// MaxGroups limits the replicated streams on the server; 0 is no limit.
	MaxGroups int `json:"max_groups,omitempty"`
	// File and Memory are the stores for new streams of each storage type.
	File   StoreInfo `json:"file"`
	Memory StoreInfo `json:"memory"`
	// Stores are the stores that only this server opens, by name.
	Stores map[string]LocalStore `json:"stores,omitempty"`
	// SharedStores are the stores that the server opens only while it owns them.
	SharedStores []string `json:"shared_stores,omitempty"`
	// LameDuck is set while the server is about to stop.
	LameDuck bool `json:"lame_duck,omitempty"`
	// Unwritable is set while the file store refuses messages, because it is low on space or has failed.
	Unwritable bool `json:"unwritable,omitempty"`
	// Observer is set if the server has joined over a leaf node connection, and does not vote. Cluster sets it.
	Observer bool `json:"observer,omitempty"`
	// Level is the server's FormatLevel, and Incarnation that of its replica of the meta group. Cluster sets both.
	Level       int    `json:"level"`
	Incarnation uint64 `json:"incarnation"`
}

// StoreInfo describes one store of a server.
type StoreInfo struct {
	Incarnation uint64 `json:"incarnation,omitempty"`
	// Capacity is the limit in bytes, or negative for none.
	Capacity int64 `json:"capacity"`
	// Shared is the store's name if other servers open the same data under that name. Such a store takes no replicas,
	// so Incarnation is that of the local store which takes them instead, or 0.
	Shared string `json:"shared,omitempty"`
}

// normalized returns the description as it is after a trip through JSON, so that it can be compared with its record.
func (s *ServerInfo) normalized() (info ServerInfo) {
	encoded, _ := json.Marshal(s) // numbers and strings always encode
	_ = json.Unmarshal(encoded, &info)
	return info
}

func (s *ServerInfo) store(memory bool) *StoreInfo {
	if memory {
		return &s.Memory
	}
	return &s.File
}

// member returns the server as a founder of a stream's group.
func (s *ServerInfo) member(spec *Spec) consensus.Member {
	if named, ok := s.Stores[spec.Store]; ok {
		return consensus.Member{Server: s.Name, Incarnation: named.Incarnation}
	}
	return consensus.Member{Server: s.Name, Incarnation: s.store(spec.Memory).Incarnation}
}

// InCluster reports whether a placement that names a cluster means that of the server.
func (s *ServerInfo) InCluster(name string) bool {
	return name == s.Cluster || name != "" && name == s.Alias
}

func (s *ServerInfo) hasTag(tag string) bool {
	return slices.ContainsFunc(s.Tags, func(t string) bool { return strings.EqualFold(t, tag) })
}

// serverRecord is the document of a server.
type serverRecord struct {
	ServerInfo
	// Removed keeps the server out until it is started again.
	Removed bool `json:"removed,omitempty"`
	// Removal is set with Removed, except by earlier releases.
	Removal removal `json:"removal,omitzero"`
}

// Server is a member of the cluster, as this server sees it.
type Server struct {
	ServerInfo
	// Online is set for this server, and while there is a link to another one.
	Online bool
	// LastSeen is when the link to it went down; zero while it is online, or if it has not been since this server
	// started.
	LastSeen time.Time
}
