package report

import "time"

// Group is the part of a cluster block that only a replicated or moving stream has.
type Group struct {
	RaftGroup      string    `json:"raft_group,omitempty"`
	LeaderSince    time.Time `json:"leader_since,omitzero"`
	SystemAccount  bool      `json:"system_account,omitempty"`
	TrafficAccount string    `json:"traffic_account,omitempty"`
	Replicas       []Peer    `json:"replicas,omitempty"` // sorted by name, without the leader
	Desired        *Desired  `json:"desired,omitempty"`  // nil unless the membership or the store is changing
}

// Peer is a replica as the reporting server sees it.
type Peer struct {
	Name    string        `json:"name"`
	Current bool          `json:"current"`
	Offline bool          `json:"offline,omitempty"`
	Active  time.Duration `json:"active"` // since the last contact
	Lag     uint64        `json:"lag,omitempty"`
	ID      string        `json:"peer"`
	Pending bool          `json:"pending,omitempty"` // it is joining or leaving
}

// Desired describes a change of membership, or a move to another store, in progress.
type Desired struct {
	Created  time.Time     `json:"created"`
	Cluster  string        `json:"name,omitempty"`
	Replicas []DesiredPeer `json:"replicas,omitempty"`
	Status   Progress      `json:"status"`
}

// DesiredPeer is a replica of the target membership.
type DesiredPeer struct {
	Name    string `json:"name"`
	Offline bool   `json:"offline,omitempty"`
	ID      string `json:"peer"`
}

// Progress says what such a change waits for.
type Progress struct {
	Description string `json:"description"`
	// Type is membership, catchup, quorum or blocked. The nats command refuses a type that nats-server does not have.
	Type string `json:"type"`
}

// Alternate is a stream or one of its mirrors.
type Alternate struct {
	Name    string `json:"name"`
	Domain  string `json:"domain,omitempty"`
	Cluster string `json:"cluster"`
}

// Meta describes the meta group.
type Meta struct {
	Cluster         string  `json:"name,omitempty"`
	Leader          string  `json:"leader,omitempty"`
	LeaderID        string  `json:"peer,omitempty"`
	Replicas        []Peer  `json:"replicas,omitempty"`
	Size            int     `json:"cluster_size"`
	Quorum          int     `json:"quorum_needed"`
	Pending         int     `json:"pending"`
	PendingRequests int     `json:"pending_requests"`
	PendingInfos    int     `json:"pending_infos"`
	Snapshot        MetaLog `json:"snapshot"`

	IsLeader bool `json:"-"`
	Groups   int  `json:"-"` // on this server, including the meta group
	// LedStreams and LedConsumers count those that this server leads.
	LedStreams   int `json:"-"`
	LedConsumers int `json:"-"`
}

// MetaLog describes the meta group's log. nats-server reports the same about the entries since its last snapshot.
type MetaLog struct {
	Entries uint64 `json:"pending_entries"`
	Bytes   int64  `json:"pending_size"`
	// LastDuration is always 0: the store is the snapshot, so none is ever taken.
	LastDuration time.Duration `json:"last_duration"`
}

// ConsumerGroup names the group of a consumer.
type ConsumerGroup struct {
	Name      string `json:"name"`
	RaftGroup string `json:"raft_group,omitempty"`
}

// RaftGroups is the document of /raftz: the groups on one server, by account and group name.
type RaftGroups map[string]map[string]Raft

// Raft is the state of one group on one server.
type Raft struct {
	ID             string              `json:"id"`
	State          string              `json:"state"` // LEADER or FOLLOWER
	Size           int                 `json:"size"`
	Quorum         int                 `json:"quorum_needed"`
	Observer       bool                `json:"observer,omitempty"`
	Committed      uint64              `json:"committed"`
	Applied        uint64              `json:"applied"`
	CatchingUp     bool                `json:"catching_up,omitempty"`
	Leader         string              `json:"leader,omitempty"` // peer ID
	Term           uint64              `json:"term"`
	SystemAccount  bool                `json:"system_account"`
	TrafficAccount string              `json:"traffic_account"`
	Peers          map[string]RaftPeer `json:"peers"` // by peer ID
}

// RaftPeer is another member of a group.
type RaftPeer struct {
	Name     string `json:"name"`
	Known    bool   `json:"known"`
	LastSeen string `json:"last_seen,omitempty"`
}
