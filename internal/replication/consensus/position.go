package consensus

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

	incomplete bool // the replica needs a catch-up: it votes, but neither applies, leads nor serves
	partial    bool // a catch-up has begun to overwrite the state, which only Repairer.KeepPartial can use
	diverged   bool // see Source.Diverged
	unloaded   bool // see Status.Unloaded
	setAside   bool // see Status.SetAside; set only for the store and in the answer to a probe
	putBack    bool // see probation.putBack; only in the answer to a probe
}

// unrelated reports whether the machine's data, if it has any, is not known to be of the group's history.
func (p *position) unrelated() bool { return p.index == 0 && p.diverged }

// whole reports whether the state may be served.
func (p *position) whole() bool { return !p.incomplete && p.index >= p.wholeAt }

func (p *position) encode() []byte {
	e := make(encoder, 0, 32+48*len(p.members.list)).byte(format).uint(p.index).uint(p.term)
	e = e.uint(p.leaderEpoch).uint(p.number).uint(p.erase).uint(p.wholeAt)
	e = e.flags(p.incomplete, p.partial, p.diverged, len(p.confirmed) > 0, p.setAside, p.unloaded, p.putBack)
	e = e.uint(p.members.index).membership(p.members)
	if len(p.confirmed) > 0 {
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
	d.flags(&p.incomplete, &p.partial, &p.diverged, &hasConfirmed, &p.setAside, &p.unloaded, &p.putBack)
	index := d.uint()
	p.members = d.membership()
	p.members.index = index
	if hasConfirmed {
		p.confirmed = d.confirmations()
	}
	return p, d.finish()
}
