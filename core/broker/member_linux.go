//go:build linux && !ordinary

package broker

import (
	"math"
	"time"
)

// What a member of the poller is at: rawTCP.turns.
const (
	notMember int32 = iota
	noTurn
	inTurn
	nextTurn // in its turn, and to have another
)

const (
	// quietMost is how many bytes a read of a quiet connection brings at most.
	quietMost = 4 << 10
	// loudFrom is how many make a member leave for a goroutine of its own, and loudFor how
	// many small reads let it come back.
	loudFrom = 16 << 10
	loudFor  = 8
	// waitFor is the same for a member that had to wait in its turn. It grows by waitFactor,
	// up to waitMost, when that happens again soon.
	waitFor    = 16
	waitFactor = 16
	waitMost   = 1 << 16
	// loneMost is how many turns in a row, each less than loneWithin after the one before,
	// a member has alone before it leaves: a goroutine of its own saves the second poller
	// then. It comes back after loneFor, to see whether it still is alone.
	loneMost   = 64
	loneWithin = 300 * time.Microsecond
	loneFor    = 200 * time.Millisecond
	// companyMost is after how many turns in crowded rounds a member is hidden.
	companyMost = 64
)

// isQuiet notes a read of n bytes, and reports whether the connection is to become a
// member.
func (t *rawTCP) isQuiet(n int) bool {
	if t.poller == nil || !t.client.connected {
		return false
	}
	t.quiet++
	if n > quietMost {
		t.quiet = 0
	}
	return t.quiet >= t.patience
}

// isLone notes a turn, and reports whether the member does better without the others.
func (t *rawTCP) isLone(r *round) bool {
	pause := time.Duration(t.client.source.now - t.latest)
	t.latest = t.client.source.now
	if t.lone++; r.size != 1 || pause >= loneWithin {
		t.lone = 0
	}
	return t.lone >= loneMost
}

// runAlone serves such a connection for loneFor, and then as any other. Meanwhile it saves the call that looks for an end which came together with
// the last bytes: that is found afterwards.
func (t *rawTCP) runAlone() {
	t.readUntil(time.Now().Add(loneFor))
	_ = t.watched().raw.Read(func(uintptr) bool { return t.serve() }) // the deadline, or an interruption, which is found again
	t.readUntil(time.Time{})
	t.lone = 0
	if t.over {
		t.finish()
	} else if !t.join() {
		t.run()
	}
}

// noteCompany notes the beginning of a turn. A member that is busy together with others is hidden from the runtime's poller, which would
// wake a thread for each of its messages, to find that nobody waits.
func (t *rawTCP) noteCompany(r *round) {
	if r.size < crowdFrom {
		return
	}
	if t.company++; t.company < companyMost {
		return
	}
	t.company = 0
	if out := &t.client.target.out; !t.isHidden() && out.occupy() {
		t.hide(func(fd int) bool { return t.poller.exchange(t, fd) })
		out.vacate()
	}
}

// join makes t a member if it can be one.
func (t *rawTCP) join() bool {
	if !t.poller.add(t) {
		t.patience = math.MaxInt
		return false
	}
	if t.interrupted.Load() { // nobody was told, if it was just now
		t.takeTurn(new(round), true)
	}
	return true
}

// begin begins the turn of a member, unless it has one already, and then another one
// after it.
func (t *rawTCP) begin() bool {
	for {
		switch turns := t.turns.Load(); {
		case turns == notMember:
			return false
		case turns == noTurn:
			if t.turns.CompareAndSwap(noTurn, inTurn) {
				return true
			}
		case t.turns.CompareAndSwap(turns, nextTurn):
			return false
		}
	}
}

// takeTurn serves a member in a round; toTheEnd when it may have sent its last. When it had
// to wait for something, the goroutine that called is its own: it returns the member
// then, to be run.
func (t *rawTCP) takeTurn(r *round, toTheEnd bool) (own *rawTCP) {
	if !t.begin() {
		return nil
	}
	t.noteCompany(r)
	for {
		source := &t.client.source
		source.round = r
		got := t.look(toTheEnd)
		stays := source.round != nil
		source.round = nil
		t.served++
		switch {
		case got == ended:
			t.poller.remove(t)
			go t.finish()
			return nil
		case !stays:
			t.poller.remove(t)
			t.waited()
			return t
		case got == much:
			t.poller.remove(t)
			t.patience = max(t.patience, loudFor)
			go t.run()
			return nil
		case t.isLone(r):
			t.poller.remove(t)
			go t.runAlone()
			return nil
		case t.turns.CompareAndSwap(inTurn, noTurn):
			return nil
		}
		t.turns.Store(inTurn)
		toTheEnd = true
	}
}

// waited makes it take longer for t to become a member again.
func (t *rawTCP) waited() {
	if t.served < 4*t.patience {
		t.patience = min(t.patience*waitFactor, waitMost)
	} else {
		t.patience = waitFor
	}
	t.served = 0
}

// looksMost is how many reads are made for all that a member has sent.
const looksMost = 16

// look takes what a member has sent: what one read brings, or all there is, unless that is
// much.
func (t *rawTCP) look(toTheEnd bool) outcome {
	for range looksMost {
		if t.interrupted.Load() {
			return ended
		}
		n, got := t.take(rawRead)
		if got == some && n >= loudFrom {
			got = much
		}
		if got != some {
			return got
		}
		if !toTheEnd || t.client.source.round == nil {
			t.in.rest()
			return some
		}
	}
	return much
}
