package consensus

import "github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"

// position says which entries a replica's state includes. It is written in the same batch as each entry's steps, so
// the store is the Raft snapshot.
type position struct {
	index, term         uint64 // of the last applied entry; 0 if the replica has no state
	leaderEpoch, number uint64 // the current leader epoch, and the number of its last entry
	members             membership

	confirmed confirmations // as far as this replica knows

	erase uint64 // the last entry with a secure erase; the log before it must be erased too
	// wholeAt is how far the source had applied when a copy ended. Until then the replica may lack messages that were
	// removed after the cut.
	wholeAt uint64

	state recovery.State // changed only in state.go
}

// incomplete reports whether the replica needs a catch-up or a repair.
func (p *position) incomplete() bool { return p.state.Data != recovery.Whole }

// partial reports whether a catch-up has begun to overwrite the state, which only Repairer.KeepPartial can use.
func (p *position) partial() bool { return p.state.Data.IsPartial() }

// whole reports whether the state may be served.
func (p *position) whole() bool { return p.state.May().BeCopied && p.index >= p.wholeAt }

func (p *position) encode() []byte {
	e := make(encoder, 0, 32+48*len(p.members.list)).byte(format).uint(p.index).uint(p.term)
	e = e.uint(p.leaderEpoch).uint(p.number).uint(p.erase).uint(p.wholeAt)
	b, hasConfirmed := p.state.Bits(), len(p.confirmed) > 0
	e = e.flags(b.Incomplete, b.Partial, b.Diverged, hasConfirmed, b.SetAside, b.Unloaded, b.PutBack, b.Provisional)
	e = e.uint(p.members.index).membership(p.members)
	if hasConfirmed {
		e = e.confirmations(p.confirmed)
	}
	return e
}

func decodePosition(data []byte) (position, error) {
	d := newDecoder(data)
	p := position{
		index: d.uint(), term: d.uint(), leaderEpoch: d.uint(), number: d.uint(), erase: d.uint(), wholeAt: d.uint(),
	}
	var hasConfirmed bool
	var b recovery.Bits
	d.flags(&b.Incomplete, &b.Partial, &b.Diverged, &hasConfirmed, &b.SetAside, &b.Unloaded, &b.PutBack, &b.Provisional)
	p.state = b.State()
	index := d.uint()
	p.members = d.membership()
	p.members.index = index
	if hasConfirmed {
		p.confirmed = d.confirmations()
	}
	return p, d.finish()
}
