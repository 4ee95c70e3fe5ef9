package monitor

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// StreamStats is what /metrics and /streamz show of one stream.
type StreamStats struct {
	Account, Name         string
	Messages, Bytes       uint64
	MaxMessages, MaxBytes int64 // -1: no limit
	FirstSeq, LastSeq     uint64
	Subjects              int
	Consumers             []ConsumerStats
	Mirror                *SourceStats // nil unless the stream is one
	Sources               []SourceStats
	// Leader and RaftGroup are empty unless the stream is replicated. Follower is set unless this server leads it.
	Leader, RaftGroup string
	Follower          bool
	// Replicas leaves the leader out. Only the leader knows whether another server's replica is current.
	Replicas []report.Peer

	SubjectFilters     []string
	Storage, Retention string
	Store, Driver      string // of this server's copy
}

// The states of a stream's replication.
const (
	streamOK         = "ok"
	streamDegraded   = "degraded"
	streamLeaderless = "leaderless"
)

// status is degraded if a replica is offline, or if this server leads the stream and a replica is not current.
func (s *StreamStats) status() string {
	switch {
	case s.RaftGroup != "" && s.Leader == "":
		return streamLeaderless
	case slices.ContainsFunc(s.Replicas, func(p report.Peer) bool { return p.Offline || !s.Follower && !p.Current }):
		return streamDegraded
	}
	return streamOK
}

// ConsumerStats is what /metrics and /consumerz show of one consumer.
type ConsumerStats struct {
	Name, Description                        string
	Durable, Push                            bool
	Filter                                   string // the filter subjects, separated by spaces
	DeliveredConsumerSeq, DeliveredStreamSeq uint64
	AckFloorConsumerSeq, AckFloorStreamSeq   uint64
	AckPending, Redelivered, Waiting         int
	Pending                                  uint64
	LastDelivery, LastAck                    time.Time       // zero: none yet
	Selection                                *SelectionStats // nil without a filter, a transform or order per key

	MaxDeliver, MaxAckPending int // not above 0: no limit
	AckWait                   time.Duration
	DeadLetter                string    // the subject, or ""
	PausedUntil               time.Time // zero unless it is paused
}

// SelectionStats is what monitoring shows of a consumer's filter, transform and order per key.
type SelectionStats struct {
	PassedOver, FilterFailures uint64
	HeldBack, BlockedKeys      int
	// The oldest message that blocks a key, and when it was stored. Both are zero if there is none.
	OldestBlockedSeq  uint64
	OldestBlockedTime time.Time
	Stalled           bool
}

// SourceStats is what monitoring shows of the upstream of a mirror or a source.
type SourceStats struct {
	Name          string        `json:"name"`
	APIPrefix     string        `json:"api,omitempty"`
	DeliverPrefix string        `json:"deliver,omitempty"`
	Lag           uint64        `json:"lag"`
	Active        time.Duration `json:"active"` // since the last contact; -1: none yet
}
