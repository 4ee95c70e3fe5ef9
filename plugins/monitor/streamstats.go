package monitor

import "time"

// StreamStats is what /metrics shows of one stream.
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
}

// ConsumerStats is what /metrics shows of one consumer.
type ConsumerStats struct {
	Name, Description                        string
	Durable                                  bool
	DeliveredConsumerSeq, DeliveredStreamSeq uint64
	AckFloorConsumerSeq, AckFloorStreamSeq   uint64
	AckPending, Redelivered, Waiting         int
	Pending                                  uint64
	LastDelivery, LastAck                    time.Time // zero: none yet
}

// SourceStats is what /metrics shows of the upstream of a mirror or a source.
type SourceStats struct {
	Name, APIPrefix, DeliverPrefix string
	Lag                            uint64
	Active                         time.Duration // since the last contact; -1: none yet
}
