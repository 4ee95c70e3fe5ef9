package api

import (
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// StreamInfo is a stream as clients see it.
type StreamInfo struct {
	Config  StreamConfig  `json:"config"`
	Created time.Time     `json:"created"`
	State   StreamState   `json:"state"`
	Domain  string        `json:"domain,omitempty"`
	Cluster *ClusterInfo  `json:"cluster,omitempty"`
	Mirror  *SourceInfo   `json:"mirror,omitempty"`
	Sources []*SourceInfo `json:"sources,omitempty"`
	Now     time.Time     `json:"ts"`
	// Alternates lists the stream and its mirrors in a cluster. It is nil if there is no mirror.
	Alternates []report.Alternate `json:"alternates,omitempty"`
}

// StreamState is what a stream holds.
type StreamState struct {
	Messages    uint64            `json:"messages"`
	Bytes       uint64            `json:"bytes"`
	FirstSeq    uint64            `json:"first_seq"`
	FirstTime   time.Time         `json:"first_ts"`
	LastSeq     uint64            `json:"last_seq"`
	LastTime    time.Time         `json:"last_ts"`
	NumSubjects int               `json:"num_subjects,omitempty"`
	Subjects    map[string]uint64 `json:"subjects,omitempty"` // messages of each
	NumDeleted  int               `json:"num_deleted,omitempty"`
	Deleted     []uint64          `json:"deleted,omitempty"`
	Lost        *Lost             `json:"lost,omitempty"`
	Consumers   int               `json:"consumer_count"`
}

// Lost describes messages that were lost, as opposed to deleted.
type Lost struct {
	Seqs   []uint64 `json:"msgs"`
	Bytes  uint64   `json:"bytes"`
	Reason string   `json:"reason,omitempty"` // not in nats-server
}

// ClusterInfo names the servers of a stream or consumer.
type ClusterInfo struct {
	Name   string `json:"name,omitempty"`
	Leader string `json:"leader,omitempty"`
	// Group lists the replicas. It is nil for a stream that stays on one server.
	*report.Group
}

// SourceInfo is the progress of a mirror or source.
type SourceInfo struct {
	Name          string             `json:"name"`
	External      *External          `json:"external,omitempty"`
	Lag           uint64             `json:"lag"`
	Seq           uint64             `json:"seq,omitempty"`
	Active        time.Duration      `json:"active"` // since the last activity; -1: never
	Error         *Error             `json:"error,omitempty"`
	FilterSubject string             `json:"filter_subject,omitempty"`
	Transforms    []SubjectTransform `json:"subject_transforms,omitempty"`
}
