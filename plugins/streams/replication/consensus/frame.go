package consensus

import (
	"math"

	"github.com/hashicorp/raft"
)

// frameKind says what a frame asks for.
type frameKind byte

const (
	kindPing     frameKind = 1 + iota // between servers; it has no other field
	kindAnswer                        // to the request with the same call number
	kindAppend                        // Raft's AppendEntries, heartbeats included
	kindVote                          // Raft's RequestVote
	kindPreVote                       // Raft's RequestPreVote
	kindTransfer                      // Raft's TimeoutNow
	kindSnapshot                      // the leader's log does not reach back far enough: catch up
	kindProbe                         // asks a server's replica for its identity and state; with a term, see rounds
	kindFetch                         // Source.Fetch
	kindCut                           // Source.Cut
	kindNotice                        // the sender does not lead, and has forgotten who does; no answer
	kindRemoved                       // the receiver is no member of the leader's group; no answer
	kindEnd
)

// outcome says in an answer whether the request reached a replica.
type outcome byte

const (
	delivered       outcome = iota
	unavailable             // there is no such replica now, or it is busy, restarting or stopped
	otherMember             // the server's replica has another incarnation, so the addressed member is gone
	otherGeneration         // the group was rescued on one side
	serveFailed             // the body is the text of the error
	noRoom                  // the leader's state does not fit; see Quota
	outcomeEnd
)

// frame is a message between two servers. Each kind uses some of the fields.
type frame struct {
	kind    frameKind
	outcome outcome
	group   GroupID
	call    uint64

	lineage, generation uint64 // of the sender
	from, to            uint64 // incarnations; to is 0 for any replica on the server

	term uint64
	// index and logTerm name an entry: the one before the entries of an append, or the last one of a candidate or of
	// an answering replica, or the one that it has applied (answer to a snapshot).
	// Otherwise index is the leader's first (snapshot), the least that a source must have
	// applied (fetch, cut), or that of the leader's membership (removed).
	index, logTerm uint64
	commit         uint64
	applied        uint64 // by the sender
	replicated     uint64 // all members have the log up to here
	stateSize      uint64 // of the leader; see Quota

	success   bool // an append was accepted, a vote granted, or no catch-up is needed; a probe wants the Extent
	transfer  bool // a vote request follows a leadership transfer
	anyState  bool // a fetch may be answered by a replica that is not whole; it shares the bit of transfer
	reading   bool // an answering follower serves reads; it shares that bit too
	complete  bool // the sender's state is whole
	hasLeader bool
	full      bool // the follower is, or for a leader Group.Full; see Quota
	opening   bool // in a refusal: the server may have stored a replica, and has not opened it yet

	confirmed confirmations // in appends outside a pipeline

	entries  []*raft.Log
	position []byte // encoded, in probes, and in answers to probes and cuts
	body     []byte // of the machine; a leaderState in a heartbeat; a checksum in appends outside a pipeline; a promise

	turn *turn // of a leader's append with entries; it is not encoded, and Group.call ends it
}

// isHeartbeat relies on index 1 never being in a log: any other append follows an entry.
func (f *frame) isHeartbeat() bool {
	return f.kind == kindAppend && f.index == 0 && len(f.entries) == 0
}

// end is the index of the last entry that an append vouches for.
func (f *frame) end() uint64 { return f.index + uint64(len(f.entries)) }

// size estimates the length of the encoding.
func (f *frame) size() int {
	size := 104 + 32*len(f.confirmed) + len(f.position) + len(f.body)
	for _, e := range f.entries {
		size += len(e.Data) + 12
	}
	return size
}

// uncopiedBytes is the size from which the data of an entry goes to the network as a part of its own.
const uncopiedBytes = 4 << 10

func (f *frame) encode() []byte { return f.encodeParts(math.MaxInt)[0] }

// encodeParts returns the encoding in parts. The data of entries with at least uncopied bytes is not copied.
func (f *frame) encodeParts(uncopied int) (parts [][]byte) {
	if f.kind == kindPing {
		return [][]byte{{format, byte(kindPing)}}
	}
	size := f.size()
	for _, l := range f.entries {
		if len(l.Data) >= uncopied {
			size -= len(l.Data)
		}
	}
	e := append(make(encoder, 0, size).byte(format).byte(byte(f.kind)).byte(byte(f.outcome)), f.group[:]...)
	e = e.uint(f.call).uint(f.lineage).uint(f.generation).fixed(f.from).fixed(f.to)
	e = e.uint(f.term).uint(f.index).uint(f.logTerm).uint(f.commit).uint(f.applied).uint(f.replicated)
	e = e.flags(f.success, f.transfer || f.anyState || f.reading, f.complete, f.hasLeader, f.full, f.stateSize > 0,
		len(f.confirmed) > 0, f.opening)
	if f.stateSize > 0 {
		e = e.uint(f.stateSize)
	}
	if len(f.confirmed) > 0 {
		e = e.confirmations(f.confirmed)
	}
	e = e.uint(uint64(len(f.entries)))
	for _, l := range f.entries {
		kind, payload := exportEntry(l)
		e = e.uint(l.Term).byte(kind).uint(uint64(len(payload)))
		if len(payload) >= uncopied {
			parts = append(parts, e, payload)
			e = e[len(e):]
		} else {
			e = append(e, payload...)
		}
	}
	return append(parts, e.bytes(f.position).bytes(f.body))
}

// decodeFrame decodes a frame, which aliases data.
func decodeFrame(data []byte) (*frame, error) {
	d := newDecoder(data)
	f := &frame{kind: frameKind(d.byte())}
	if f.kind == kindPing {
		return f, d.finish()
	}
	f.outcome = outcome(d.byte())
	if f.kind == 0 || f.kind >= kindEnd || f.outcome >= outcomeEnd {
		d.fail("unknown kind of frame")
	}
	copy(f.group[:], d.take(uint64(len(f.group))))
	f.call = d.uint()
	f.lineage = d.uint()
	f.generation = d.uint()
	f.from = d.fixed()
	f.to = d.fixed()
	f.term = d.uint()
	f.index = d.uint()
	f.logTerm = d.uint()
	f.commit = d.uint()
	f.applied = d.uint()
	f.replicated = d.uint()
	var hasSize, hasConfirmed bool
	d.flags(&f.success, &f.transfer, &f.complete, &f.hasLeader, &f.full, &hasSize, &hasConfirmed, &f.opening)
	switch f.kind {
	case kindFetch:
		f.anyState = f.transfer
		f.transfer = false
	case kindAnswer:
		f.reading = f.transfer
		f.transfer = false
	}
	if hasSize {
		f.stateSize = d.uint()
	}
	if hasConfirmed {
		f.confirmed = d.confirmations()
	}
	if n := d.count(3); n > 0 {
		logs := make([]raft.Log, n)
		f.entries = make([]*raft.Log, n)
		for i := range logs {
			logs[i].Index = f.index + 1 + uint64(i)
			logs[i].Term = d.uint()
			if err := importEntry(&logs[i], d.byte(), d.bytes()); err != nil {
				d.fail("invalid entry")
			}
			f.entries[i] = &logs[i]
		}
	}
	f.position = d.bytes()
	f.body = d.bytes()
	return f, d.finish()
}

// The kinds of log entries on the wire and in the store. They do not depend on the library's encodings.
const (
	entryCommand    = 'c'
	entryNoop       = 'n'
	entryMembership = 'm'
)

func exportEntry(l *raft.Log) (kind byte, payload []byte) {
	switch l.Type {
	case raft.LogCommand:
		return entryCommand, l.Data
	case raft.LogConfiguration:
		return entryMembership, encoder(nil).membership(membershipOf(l))
	default:
		return entryNoop, nil
	}
}

// importEntry sets the type and data of l.
func importEntry(l *raft.Log, kind byte, payload []byte) error {
	d := decoder{rest: payload}
	switch {
	case kind == entryCommand && len(payload) > 0:
		l.Type = raft.LogCommand
		l.Data = payload
		return nil
	case kind == entryMembership:
		l.Data = raft.EncodeConfiguration(d.membership().configuration())
		l.Type = raft.LogConfiguration
	case kind == entryNoop:
		l.Type = raft.LogNoop
	default:
		d.fail("unknown kind of entry")
	}
	return d.finish()
}
