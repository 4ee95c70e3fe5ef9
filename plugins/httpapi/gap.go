package httpapi

import (
	"math"
	"strconv"

	"github.com/nats-io/nats.go"
)

// announceStart tells the caller where a new consumer begins, unless that is where the caller expects it.
func (r *streamReader) announceStart(events *eventStream) {
	before := r.consumer.Delivered.Stream // the server moves a start before the oldest message up to that
	r.pending = r.consumer.NumPending
	start := position{after: before, reachedAt: r.consumer.Created}
	switch {
	case r.anchor == atSequence:
		r.announceGap(events, before+1)
	case r.anchor == atEnd:
		r.position = start
		events.sendNamed("position", before, positionEvent{After: before})
	case r.pending == 0: // from now on, a removed message is one that the reader should have got
		r.position = start
	}
}

// mayBeInAnotherStream reports whether the reader's position may be that of an earlier stream of the same name. A
// stream that is younger than the position proves nothing: a restore or a migration keeps sequences and times.
func (r *streamReader) mayBeInAnotherStream() bool {
	switch {
	case r.reachedAt.IsZero(), r.after == 0:
		return false
	case r.info == nil:
		return true
	}
	state := &r.info.State
	return r.info.Created.After(r.reachedAt) || state.FirstSeq <= r.after && state.FirstTime.After(r.reachedAt)
}

// announceNewStream tells the caller if a message has a sequence that the reader has passed. Only a consumer that
// starts by time delivers one, and only if the stream has stored that sequence again. Its start alone proves nothing,
// since that is also lower if the reader's latest messages have been removed.
func (r *streamReader) announceNewStream(events *eventStream, next uint64) {
	if next > r.after {
		return
	}
	events.sendNamed("gap", next-1, gapEvent{After: r.after, Next: next})
	r.after = next - 1
	r.scanned = 0
}

// announceGap tells the caller if the stream's oldest message is beyond the reader's position, and moves that up.
func (r *streamReader) announceGap(events *eventStream, oldest uint64) {
	neverExisted := r.info != nil && oldest <= r.info.Config.FirstSeq
	if !r.skipsTo(oldest) || neverExisted {
		return
	}
	if r.reachedAt.Before(r.consumer.Created) {
		r.reachedAt = r.consumer.Created
	}
	events.sendNamed("gap", oldest-1, gapEvent{After: r.after, Next: oldest})
	r.after = oldest - 1
}

// advanceTo is called before the reader goes on at a sequence, after which so many messages are pending. It announces
// a gap if the stream's limits or a purge have overtaken the consumer.
func (r *streamReader) advanceTo(events *eventStream, next, pending uint64) error {
	// A reader with a filter skips sequences all the time, and misses nothing while it keeps up within a pull request.
	keepsUp := r.filter != "" && r.pending == 0 && pending == 0
	r.pending = pending
	if keepsUp || !r.skipsTo(next) {
		return nil
	}
	if err := r.refreshInfo(events.ctx, next); err != nil {
		return err
	}
	if r.info != nil {
		r.announceGap(events, min(r.info.State.FirstSeq, next))
	}
	return nil
}

// pullAfterBreak is pull for a reader whose last request has ended, perhaps long ago if the caller is slow. Nothing may
// have been pending at its last delivery, and yet the stream may have stored and removed messages for it since.
func (r *streamReader) pullAfterBreak(events *eventStream, messages, bytes int) error {
	if r.filter != "" && r.pending == 0 && r.split == 0 { // otherwise advanceTo looks for a gap
		if err := r.refreshInfo(events.ctx, math.MaxUint64); err != nil {
			return err
		}
		if r.info != nil {
			r.announceGap(events, r.info.State.FirstSeq)
		}
	}
	return r.pull(events.ctx, messages, bytes)
}

// handleHeartbeat notes how far an idle consumer has searched the stream, if all its deliveries have arrived.
func (r *streamReader) handleHeartbeat(events *eventStream, m *nats.Msg) error {
	scanned, err := strconv.ParseUint(m.Header.Get("Nats-Last-Stream"), 10, 63)
	complete := m.Header.Get("Nats-Last-Consumer") == strconv.FormatUint(r.delivered, 10) && r.split == 0
	if err != nil || !complete {
		return nil
	}
	if err := r.advanceTo(events, scanned+1, 0); err != nil {
		return err
	}
	r.scanned = scanned
	return nil
}
