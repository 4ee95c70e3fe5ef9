package pacing

import (
	"time"

	"github.com/trellismq/trellis/core/netio/outbox"
)

// Limits on how long a producer is held back.
const (
	stallCongested   = outbox.StallPerMessage
	stallFull        = 5 * time.Millisecond
	maxStallPerBatch = outbox.StallPerRead
	maxStallPerWrite = 40 * time.Millisecond
	// maxPause is longer than the time slice for which another process may hold the receiver's processor.
	maxPause = 8 * time.Millisecond
)

// firstRoom is how many bytes a receiver may have to read before the kernel reports room in its socket.
const firstRoom = 1600 << 10

// Pacer has what the stalls of one publisher depend on. It belongs to one goroutine, and its zero value is ready.
type Pacer struct {
	input          int                // bytes of the messages so far
	waited         time.Duration      // for receivers
	stalled        time.Duration      // the part of that since the last flush
	afterLookahead bool               // the previous read had a lookahead, so this one may be large
	called         bool               // a blocking publish transform has been called
	lateWrites     int                // writes since that call which have left their receiver behind
	lastLateWrites int                // of the previous read
	stalledRate    outbox.StalledRate // of recent reads
}

// Publisher describes the connection of a [Pacer].
type Publisher struct{ IsServer, Encrypted bool }

// BeginRead starts a read.
func (p *Pacer) BeginRead(afterLookahead, encrypted bool) {
	p.stalledRate.EndRead(p.input, encrypted)
	*p = Pacer{
		stalled: p.stalled, lastLateWrites: p.lateWrites, afterLookahead: afterLookahead, stalledRate: p.stalledRate,
	}
}

// AddInput counts the bytes of a message.
func (p *Pacer) AddInput(bytes int) { p.input += bytes }

// NoteWait counts a wait for a receiver.
func (p *Pacer) NoteWait(d time.Duration) {
	p.stalled += d
	p.waited += d
}

// EndFlush follows the writing of all staged output.
func (p *Pacer) EndFlush() { p.stalled = 0 }

// Stalled returns how long the publisher has waited since the last flush.
func (p *Pacer) Stalled() time.Duration { return p.stalled }

// NoteCall records the call of a blocking publish transform.
func (p *Pacer) NoteCall() { p.called = true }

// Called reports whether this read has had such a call.
func (p *Pacer) Called() bool { return p.called }

// NoteLateWrite counts a write after such a call that has left its receiver behind. The next read then has the normal
// size and single batches.
func (p *Pacer) NoteLateWrite() { p.lateWrites++ }

// LateWrites returns the number of those writes in this read.
func (p *Pacer) LateWrites() int { return p.lateWrites }

// AllowsLookahead reports whether the receivers kept up with the previous read.
func (p *Pacer) AllowsLookahead() bool { return p.lastLateWrites == 0 }

// PauseLimit returns how long the publisher may wait for a receiver that may only lack a processor.
func (p *Pacer) PauseLimit() time.Duration { return maxPause - p.stalled }

// StallLimit returns how long a write to a congested receiver may wait: what is left of the batch's limit, or of the
// input's allowance. futile says that no stall would save the receiver.
func (p *Pacer) StallLimit(c outbox.Congestion, from Publisher) (limit time.Duration, futile bool) {
	futile = p.stalledRate.IsFutile(c, from.IsServer)
	if futile {
		return 0, true
	}
	step := p.extend(stallCongested)
	if c.Full {
		step = p.extend(stallFull)
	}
	forMessages := step
	if c.Reading(firstRoom*outbox.StallPerByte(from.Encrypted)) && !from.IsServer {
		forMessages *= time.Duration(max(c.Write.Messages, 1))
	}
	withinBatch := min(step, p.extend(maxStallPerBatch)-p.stalled)
	withinInput := min(forMessages, p.allowance(from), maxStallPerWrite)
	return max(withinBatch, withinInput), false
}

// allowance returns the unused stall time for the input of this read. Another server has none, because all its
// publishers would wait, except to make up for a lookahead.
func (p *Pacer) allowance(from Publisher) time.Duration {
	if from.IsServer && !p.afterLookahead {
		return 0
	}
	return time.Duration(p.input)*outbox.StallPerByte(from.Encrypted) - p.waited
}

// extend returns a stall limit for this read. After a blocking call it is half as long again, so that a receiver does
// not depend on the delay of a round trip, which shrinks as a plugin gets faster.
func (p *Pacer) extend(limit time.Duration) time.Duration {
	if p.called {
		return limit + limit/2
	}
	return limit
}
