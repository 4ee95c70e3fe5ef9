package engine

import (
	"errors"
	"fmt"
	"math"
)

// errChange: a change does not fit the ledger, so it or one before it is not what was written.
var errChange = errors.New("change does not fit the consumer's state")

// apply takes one change. After an error the ledger is good for nothing.
func (l *ledger) apply(s change) error {
	fits := true
	switch n := s.n; s.op {
	case opClear:
		if n[1] >= math.MaxInt64 { // earlier versions stored any start sequence
			n[1] = maxSequence
		}
		l.clear(Position{n[0], n[1]})
	case opClock:
		fits = n[0] <= uint64(math.MaxInt64-l.time)
		if fits {
			l.time += int64(n[0])
		}
	case opSkip, opAdvance:
		fits = n[0] <= math.MaxInt64-l.next
		if fits {
			l.next += n[0]
			if s.op == opAdvance {
				l.delivered.Stream = l.next - 1
			}
		}
	case opChoose, opChooseTo:
		fits = l.choose(s.op, n[0])
	case opPass:
		fits = l.pass(n[0], n[1])
	case opDeliver:
		fits = l.deliver(n[0], 1)
	case opDeliverNext:
		fits = l.deliver(1, n[0])
	case opRedeliver:
		fits = l.redeliver(n[0])
	case opSettleNext:
		fits = l.settleNext(n[0])
	case opSettleBelow:
		fits = n[0] <= l.delivered.Stream
		if fits {
			l.settleBelow(l.delivered.Stream - n[0])
		}
	case opExpire:
		l.expire()
	case opRewind:
		fits = l.rewind(n[0], n[1])
	case opRetreat:
		fits = l.retreat(n[0])
	case opRestore:
		fits = l.restore(n[0], n[1], n[2], n[3])
	case opRestoreNext:
		fits = l.restoreNext(n[0])
	default:
		fits = l.applyTo(l.find(l.delivered.Stream-s.n[0]), s)
	}
	if !fits {
		return fmt.Errorf("%w: %v", errChange, s)
	}
	return nil
}

// applyTo takes a change that is about one message.
func (l *ledger) applyTo(place uint32, s change) bool {
	if place == 0 {
		return false
	}
	d := l.get(place)
	switch s.op {
	case opSettle:
		l.settle(place)
		return true
	case opCondemn:
		l.become(place, fallen+phase(s.n[1]&1))
		return true
	case opExhaust:
		l.become(place, exhausted)
		return true
	}
	if !d.pending() {
		return false
	}
	switch s.op {
	case opNak:
		l.again(place)
	case opDelay:
		l.become(place, delayed)
		l.delayed.add(place, l.time+int64(min(s.n[1], uint64(math.MaxInt64-l.time))))
	case opProgress:
		l.leave(place)
		d.given = l.time
		l.wait(place)
	case opReturn:
		return l.giveBack(place)
	case opQueue:
		l.become(place, queued)
		l.push(&l.queue, place)
	default:
		return false
	}
	return true
}

// choose restricts what is wanted of the messages that were not delivered.
func (l *ledger) choose(op op, distance uint64) bool {
	from := l.next - 1
	if op == opChoose && len(l.chosen) > 0 {
		from = max(from, l.chosen[len(l.chosen)-1])
	}
	if distance == 0 || distance > math.MaxInt64-from {
		return false
	}
	if op == opChooseTo {
		l.chosenTo = from + distance
	} else {
		l.chosen = append(l.chosen, from+distance)
	}
	return true
}

// pass notes deliveries that settle at once.
func (l *ledger) pass(messages, distance uint64) bool {
	seq := l.delivered.Stream + distance
	if messages == 0 || distance > math.MaxInt64 || seq < l.next || seq-l.delivered.Stream < messages {
		return false
	}
	l.delivered = Position{l.delivered.Consumer + messages, seq}
	l.next = seq + 1
	return true
}

// deliver notes the first delivery of the message at a distance from the last one, and of those that follow it.
func (l *ledger) deliver(distance, messages uint64) bool {
	if distance == 0 || distance > math.MaxInt64-l.delivered.Stream-maxRun || l.delivered.Stream+distance < l.next || messages > maxRun {
		return false
	}
	l.delivered.Stream += distance - 1
	for range messages {
		l.delivered.Stream++
		l.delivered.Consumer++
		place, d := l.add(l.delivered.Stream)
		d.position, d.given, d.attempts = l.delivered.Consumer, l.time, 1
		l.pending++
		if l.lowest == 0 {
			l.lowest = place
		}
		l.wait(place)
	}
	l.next = l.delivered.Stream + 1
	return true
}

func (l *ledger) redeliver(messages uint64) bool {
	for range messages {
		place := l.queue.first
		if place == 0 {
			return false
		}
		l.unlink(&l.queue, place)
		d := l.get(place)
		d.given = l.time
		d.attempts++
		if d.attempts == 2 {
			l.redelivered++
		}
		l.delivered.Consumer++
		l.wait(place)
	}
	return true
}

// wait makes a pending delivery wait for its acknowledgement.
func (l *ledger) wait(place uint32) {
	d := l.get(place)
	d.phase = waiting
	l.push(l.waitsOf(d), place)
}

// waitsOf is the row of those that wait as long as d.
func (l *ledger) waitsOf(d *delivery) *line {
	return &l.waits[min(max(int(d.attempts), 1), len(l.waits))-1]
}

// leave takes a delivery out of whatever it waits in.
func (l *ledger) leave(place uint32) {
	switch d := l.get(place); d.phase {
	case waiting:
		l.unlink(l.waitsOf(d), place)
	case delayed:
		l.delayed.remove(place)
	case queued:
		l.unlink(&l.queue, place)
	}
}

// become gives a delivery another phase; the caller adds it to what belongs to that.
func (l *ledger) become(place uint32, p phase) {
	l.leave(place)
	d := l.get(place)
	was := d.pending()
	d.phase = p
	if was && !d.pending() {
		l.done(place)
	}
}

// done counts out a delivery that was pending.
func (l *ledger) done(place uint32) {
	l.pending--
	if place != l.lowest {
		return
	}
	for l.lowest = l.get(place).higher; l.lowest != 0 && !l.get(l.lowest).pending(); {
		l.lowest = l.get(l.lowest).higher
	}
}

// settle forgets a delivery because the consumer is done with it.
func (l *ledger) settle(place uint32) {
	if l.tells {
		l.settled = append(l.settled, l.get(place).seq)
	}
	l.forget(place)
}

func (l *ledger) forget(place uint32) {
	l.leave(place)
	d := l.get(place)
	if d.pending() {
		l.done(place)
	}
	if d.attempts > 1 {
		l.redelivered--
	}
	l.follow = d.higher
	l.take(place)
}

func (l *ledger) settleNext(messages uint64) bool {
	for range messages {
		if l.follow == 0 {
			return false
		}
		l.settle(l.follow)
	}
	return true
}

func (l *ledger) settleBelow(seq uint64) {
	for place := l.first; place != 0 && l.get(place).seq <= seq; {
		higher := l.get(place).higher
		if !l.get(place).condemned() {
			l.settle(place)
		}
		place = higher
	}
}

// atLimit reports whether a message was delivered as often as it may be.
func (l *ledger) atLimit(d *delivery) bool {
	return l.terms.maxDeliver != 0 && d.attempts >= l.terms.maxDeliver
}

// again has a message given again, unless that was done as often as it may be.
func (l *ledger) again(place uint32) {
	d := l.get(place)
	if !l.atLimit(d) {
		l.become(place, queued)
		l.push(&l.queue, place)
		return
	}
	if l.terms.letters {
		l.become(place, fallen)
	} else {
		l.become(place, exhausted)
	}
	l.spent = append(l.spent, d.seq)
}
