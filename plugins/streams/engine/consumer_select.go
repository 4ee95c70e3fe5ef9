package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/commit"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/sdk/storage"
)

// maxLookahead bounds the messages that one fetch examines beyond those that it may deliver, and so the time for which
// it holds the stream's lock and its caller.
const maxLookahead = 1024

// selectiveFetch is a fetch of a consumer with a selector or held messages. Between reading the messages and recording
// them, it asks the selector. It examines one page and may deliver nothing, so that a long search can be interrupted.
//
// The planned sequences are the redeliveries, then held messages whose turn has come, then new messages.
type selectiveFetch struct {
	fetch
	selector Selector
	keysOnly bool // the plan is of pending and held messages whose keys are unknown, and nothing is delivered
	inTail   bool
	retained []storage.Record // copies of the planned messages that have left the stream

	next    uint64 // the consumer's position at planning time; lower sequences are pending or held
	room    int    // how many held and new messages may still be delivered
	maxHeld int    // how many messages the budget lets the consumer hold when the plan is applied
	skipped ackstate.Skipped
	passed  []uint64 // skipped new messages that interest retention may now remove
	awaited uint64   // the write batch that must be committed before the deliveries are sent
}

// run fills the page. With a limit of 0 it only reads missing keys.
func (f *selectiveFetch) run(ctx context.Context) error {
	p := f.page
	if err := f.plan(); err != nil || len(p.seqs) == 0 {
		return err
	}
	p.More = true
	if !f.inTail {
		if err := f.read(ctx); err != nil {
			return f.passOver(err)
		}
	}
	f.completeFrame()
	if err := f.askSelector(ctx); err != nil {
		return err
	}
	if err := f.apply().Wait(ctx, noSync{}); err != nil {
		p.Deliveries, p.More = p.Deliveries[:0], false
		return err
	}
	return f.absent
}

// noSync makes a commit.Waiter wait for a write without forcing a sync.
type noSync struct{}

func (noSync) Sync(context.Context) error { return nil }

// apply records the results, unless the plan is out of date. It returns the write that the deliveries must wait for.
func (f *selectiveFetch) apply() commit.Waiter {
	s := f.consumer.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.currentLocked() {
		f.applyLocked()
	}
	w := &s.writer
	if f.awaited == 0 {
		return commit.Waiter{}
	}
	if f.awaited > w.serial {
		w.submitLazilyLocked()
	}
	return w.queue.Watch(min(f.awaited, w.serial))
}

func (f *selectiveFetch) plan() error {
	c, p := f.consumer, f.page
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := c.usableLocked(); err != nil {
		return err
	}
	f.selector = c.selection.selector
	if f.selector == nil && c.settings.Selective {
		return errNoSelector
	}
	f.planKeysLocked()
	if !f.keysOnly && f.limit > 0 {
		f.planDeliveriesLocked()
	}
	if err := s.indexErrLocked(); err != nil || len(p.seqs) == 0 {
		return err
	}
	c.cursor.stopWaitingLocked()
	f.inTail = tailCache && s.reader.tail.Covers(p.seqs)
	if f.inTail {
		s.reader.tail.Read(p.seqs, &p.frame)
	} else if f.end == 0 && p.seqs[0] >= f.next && p.seqs[0] <= s.consumers.announced && len(c.live.retained) == 0 {
		c.live.setActiveLocked(false) // the consumer has fallen behind the tail
	}
	for _, r := range c.live.retained {
		if r.Seq <= p.seqs[len(p.seqs)-1] && r.Seq >= f.next {
			f.retained = append(f.retained, r.Record)
		}
	}
	return nil
}

// planKeysLocked plans the messages whose keys must be read before anything is delivered.
func (f *selectiveFetch) planKeysLocked() {
	c, p := f.consumer, f.page
	if !c.selection.keyed && c.acks.NumHeld() == 0 {
		c.acks.ForgetKeys()
	} else if !c.acks.TracksKeys() {
		c.acks.TrackKeys()
	}
	p.seqs = p.seqs[:0]
	for seq := range c.acks.Unkeyed {
		p.seqs = append(p.seqs, seq)
		if len(p.seqs) == maxLookahead {
			break
		}
	}
	f.keysOnly = len(p.seqs) > 0
	f.epoch, f.next = c.cursor.epoch, c.acks.Next()
}

func (f *selectiveFetch) planDeliveriesLocked() {
	c, p := f.consumer, f.page
	state := &c.selection
	state.full = false
	if !f.planRedeliveriesLocked() {
		return
	}
	window := c.windowLocked()
	f.room = min(f.limit-f.redeliveries, window)
	for seq := range c.acks.Ready {
		if len(p.seqs)-f.redeliveries == f.room {
			break
		}
		p.seqs = append(p.seqs, seq)
	}
	slices.Sort(p.seqs[f.redeliveries:])
	ready := len(p.seqs) - f.redeliveries
	count := f.room - ready
	if count > 0 {
		count += state.lookahead
	}
	if state.keyed {
		free := max(0, c.heldLimitLocked()-c.acks.NumHeld())
		state.full = free == 0
		count = min(count, free)
	}
	f.planNewLocked(count, window-ready)
}

// completeFrame cuts the plan to the part that was read, and adds the retained messages to the frame.
func (f *selectiveFetch) completeFrame() {
	frame := &f.page.frame
	if frame.More {
		f.cutPlan(len(frame.Records))
	}
	if len(f.retained) == 0 {
		return
	}
	first := slices.IndexFunc(frame.Records, func(r storage.Record) bool { return r.Seq >= f.next })
	if first < 0 {
		first = len(frame.Records)
	}
	frame.Records = append(frame.Records, f.retained...)
	fresh := frame.Records[first:]
	slices.SortFunc(fresh, func(a, b storage.Record) int { return cmp.Compare(a.Seq, b.Seq) })
	fresh = slices.CompactFunc(fresh, func(a, b storage.Record) bool { return a.Seq == b.Seq })
	frame.Records = frame.Records[:first+len(fresh)]
}

// cutPlan ends the plan with the first n records of the frame.
func (f *selectiveFetch) cutPlan(n int) {
	p, planned := f.page, 0
	if n > 0 {
		planned = slices.Index(p.seqs, p.frame.Records[n-1].Seq) + 1
	}
	if planned > 0 || n == 0 {
		p.seqs = p.seqs[:planned]
	}
	f.end = 0
}

func (f *selectiveFetch) askSelector(ctx context.Context) error {
	p, records := f.page, f.page.frame.Records
	p.verdicts = slices.Grow(p.verdicts[:0], len(records))[:len(records)]
	clear(p.verdicts)
	switch {
	case f.selector == nil || len(records) == 0:
		return nil
	case f.keysOnly:
		return f.selector.SetKeys(ctx, records, p.verdicts)
	}
	n, err := f.selector.Select(ctx, records, p.verdicts)
	if err == nil && n < len(records) {
		f.cutPlan(n)
	}
	return err
}

// applyLocked delivers, holds back or skips the planned messages, until the page is full.
func (f *selectiveFetch) applyLocked() {
	c, p := f.consumer, f.page
	if c.settings.Ack != AckNone && !f.keysOnly {
		c.acks.SetClock(c.nowLocked())
	}
	if c.acks.TracksKeys() {
		f.maxHeld = c.heldLimitLocked() // other consumers may have taken the room that the plan counted on
	}
	c.remaining.getLocked()
	c.selection.newest = c.selection.newest[:0]
	records, verdicts := p.frame.Records, p.verdicts
	done := 0
	for _, seq := range p.seqs {
		if len(records) > 0 && records[0].Seq == seq {
			if !f.applyOneLocked(&records[0], verdicts[0]) {
				break
			}
			records, verdicts = records[1:], verdicts[1:]
		} else if !f.mayOmitLocked(seq) {
			break
		}
		done++
	}
	if done < len(p.seqs) || c.acks.NumQueued() > 0 || c.heldMayGoLocked() {
		f.end = 0
	}
	if !f.keysOnly {
		f.passLocked(p.seqs[:done])
		f.adaptLookaheadLocked(done)
		f.countRemainingLocked()
	}
	f.finishLocked()
}

// mayOmitLocked reports whether the fetch can go on without a planned message that the read did not return.
func (f *selectiveFetch) mayOmitLocked(seq uint64) bool {
	c := f.consumer
	f.absent = c.stream.checkMissingLocked(seq)
	if f.absent != nil {
		return false
	}
	c.dropRemovedLocked(seq)
	_, retained := c.live.search(seq) // since the plan was made
	return !retained
}

// applyOneLocked follows the verdict for one message. It returns false if the message must wait for the next fetch.
func (f *selectiveFetch) applyOneLocked(r *storage.Record, v Verdict) bool {
	c := f.consumer
	switch {
	case f.keysOnly:
		if c.acks.NeedsKey(r.Seq) {
			c.acks.SetKey(ackstate.Key(v.Key))
		}
	case r.Seq < f.next:
		f.applyToUnackedLocked(r, v)
	default:
		return f.applyToNewLocked(r, v)
	}
	return true
}

// applyToUnackedLocked handles a redelivery or a held message, unless it was acknowledged or removed meanwhile.
func (f *selectiveFetch) applyToUnackedLocked(r *storage.Record, v Verdict) {
	c := f.consumer
	d, ok := c.acks.Get(r.Seq)
	switch {
	case !ok || d.Phase != ackstate.Queued && d.Phase != ackstate.Held:
	case !c.stream.index.Contains(r.Seq):
		c.dropRemovedLocked(r.Seq)
	case v.Skip:
		f.countSkipped(v)
		c.missed.remove(seqset.One(r.Seq))
		c.acks.Drop(r.Seq)
		if c.stream.settings.Retention == WorkQueue { // it stays, like a new message that is skipped
			c.acks.Acked = c.acks.Acked[:len(c.acks.Acked)-1]
		}
		if c.acks.TracksKeys() {
			c.noteReleasesLocked()
		}
	case d.Phase == ackstate.Queued:
		if c.acks.TracksKeys() {
			f.awaitReleaseLocked(c.acks.KeyOf(r.Seq))
		}
		f.deliverStoredLocked(r, true)
	default:
		f.room--
		f.awaitReleaseLocked(c.acks.KeyOf(r.Seq))
		attempts := c.acks.DeliverHeld(r.Seq)
		c.acks.SetMessageTime(r.Seq, r.Time)
		f.emitLocked(r, attempts)
	}
}

func (f *selectiveFetch) applyToNewLocked(r *storage.Record, v Verdict) bool {
	c, key := f.consumer, ackstate.Key(v.Key)
	stored := c.stream.index.Contains(r.Seq)
	_, retained := c.live.search(r.Seq)
	switch {
	case !stored && !retained || r.Seq < c.acks.Next():
		return true
	case f.room == 0:
		return false
	case v.Skip:
		f.skipNewLocked(r.Seq, v, stored)
		return true
	case !stored:
		f.deliverRetainedLocked(r)
	case !c.acks.TracksKeys():
		f.deliverStoredLocked(r, false)
	case c.acks.KeyInUse(key):
		if c.acks.NumHeld() >= f.maxHeld {
			return false
		}
		c.acks.HoldNew(r.Seq)
		c.acks.SetKey(key)
		c.remaining.count--
		return true
	default:
		f.awaitReleaseLocked(key)
		f.deliverStoredLocked(r, false)
		c.acks.SetKey(key)
	}
	f.room--
	c.selection.newest = append(c.selection.newest, r.Seq)
	return true
}

// skipNewLocked counts a new message as skipped. passLocked moves the consumer past it.
func (f *selectiveFetch) skipNewLocked(seq uint64, v Verdict, stored bool) {
	c := f.consumer
	c.missed.remove(seqset.One(seq))
	if seq > c.selection.counted {
		c.selection.counted = seq
		f.countSkipped(v)
	}
	if !stored {
		return
	}
	c.remaining.count--
	if c.stream.settings.Retention == Interest {
		f.passed = append(f.passed, seq)
	}
}

func (f *selectiveFetch) countSkipped(v Verdict) {
	f.skipped.Messages++
	if v.Failed {
		f.skipped.Failures++
	}
}

// passLocked moves the consumer past the planned messages that were handled, and releases the skipped ones.
func (f *selectiveFetch) passLocked(handled []uint64) {
	c := f.consumer
	if n := len(handled); n > 0 && handled[n-1] >= c.acks.Next() {
		c.acks.SkipTo(handled[n-1] + 1)
	}
	c.acks.CountSkipped(f.skipped)
	for _, seq := range f.passed {
		c.releaseLocked(seq)
	}
}

// adaptLookaheadLocked makes the next fetch read about as many messages as it needs to fill its page.
func (f *selectiveFetch) adaptLookaheadLocked(handled int) {
	state, p := &f.consumer.selection, f.page
	if unused := len(p.seqs) - handled; unused > 0 {
		state.lookahead -= (min(unused, state.lookahead) + 1) / 2
	} else if f.room > 0 {
		state.lookahead = min(state.lookahead+handled-len(p.Deliveries), maxLookahead)
	}
}

// countRemainingLocked corrects the deliveries' counts for the messages that were held back or skipped.
func (f *selectiveFetch) countRemainingLocked() {
	c := f.consumer
	remaining := c.remaining.count + uint64(c.acks.NumHeld())
	for i := len(f.page.Deliveries) - 1; i >= 0; i-- {
		d := &f.page.Deliveries[i]
		d.Remaining = remaining
		if d.Attempts == 1 {
			remaining++
		}
	}
}

// awaitReleaseLocked makes the page wait for the commit of a key's last release.
func (f *selectiveFetch) awaitReleaseLocked(key ackstate.Key) {
	f.awaited = max(f.awaited, f.consumer.selection.releases.serials[key])
}
