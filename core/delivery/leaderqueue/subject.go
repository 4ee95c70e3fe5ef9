package leaderqueue

import (
	"slices"
	"sync/atomic"
	"time"
)

// maxInFlight is how long messages for a stream may still arrive at its former leader.
const maxInFlight = 10 * time.Second

// Subject is one configured subject of a stream. Its exported fields do not change. Times are in Unix nanoseconds.
type Subject struct {
	Account, Stream, Pattern string
	Number                   uint64 // identifies it in the drop log
	Queue                    *Queue // shared by the stream's subjects

	dormant, alone  atomic.Bool
	noAck           atomic.Bool
	servers         atomic.Pointer[[]string] // that may lead the stream
	leaderlessSince atomic.Int64             // when a client began to wait for a leader; 0 once one is found
	resignedAt      atomic.Int64             // when the stream last unsubscribed on this server, or 0
}

// Dormant reports whether the stream needs no leader; see [Stream.Dormant].
func (p *Subject) Dormant() bool { return p.dormant.Load() }

// NoAck reports whether the stream answers no publish.
func (p *Subject) NoAck() bool { return p.noAck.Load() }

// Stopped reports whether the stream's store has failed; see [Table.SetStopped].
func (p *Subject) Stopped() bool { return p.Queue.stopped.Load() }

// ResignedRecently reports whether the stream has left this server so recently that its messages may still arrive.
func (p *Subject) ResignedRecently(now time.Time) bool {
	return now.UnixNano()-p.resignedAt.Load() <= int64(maxInFlight)
}

// NoteLeader ends an outage. It writes only then, because all sources share p.
func (p *Subject) NoteLeader() {
	if p.leaderlessSince.Load() != 0 || p.dormant.Load() {
		p.leaderlessSince.Store(0)
		p.dormant.Store(false)
	}
}

// MayBeAnywhere reports whether a server of the stream is across a leaf node connection, or has no known location.
func (p *Subject) MayBeAnywhere() bool {
	locations := p.Queue.table.serverLocations()
	return slices.ContainsFunc(*p.servers.Load(), func(server string) bool {
		location, known := locations[server]
		return !known || location.AcrossLeaf
	})
}

// IsAcrossLeaf reports whether a server of the stream is known to be across a leaf node connection.
func (p *Subject) IsAcrossLeaf() bool {
	locations := p.Queue.table.serverLocations()
	return slices.ContainsFunc(*p.servers.Load(), func(server string) bool { return locations[server].AcrossLeaf })
}

// MayBeIn reports whether a server of the stream may be in a cluster.
func (p *Subject) MayBeIn(cluster string) bool {
	locations := p.Queue.table.serverLocations()
	return slices.ContainsFunc(*p.servers.Load(), func(server string) bool {
		known := locations[server].Cluster
		return known == "" || known == cluster
	})
}
