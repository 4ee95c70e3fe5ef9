package jetstream

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/batch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/jetstream/internal/schedule"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// maxAckArena is the largest arena, in bytes, that a publisher keeps between commits.
const maxAckArena = 64 << 10

// publisher is the write path of one stream: it turns published messages into write batches, and committed batches into
// publish acks.
type publisher struct {
	stream    *stream
	window    *intake.Window
	acks      *wire.PubAcks
	atomic    *batch.AtomicSet
	fast      *batch.FastSet
	gate      refusalGate
	outages   outageKeeper
	retries   intake.Retries
	handled   atomic.Int64 // messages of the inbox that are submitted to the engine, or need not be
	ingesting atomic.Int64 // messages that the ingest transforms have got, until they are handled
	// ingestAbandoned says that those messages have been counted as dropped.
	ingestAbandoned atomic.Bool

	// Owned by the goroutine that drains the stream's inbox.
	batch  *engine.Batch // validated and not submitted; nil if empty
	chains intake.Chains
	ingest ingestQueue
	taken  int64 // messages of the inbox that handled does not count yet

	// Owned by the goroutine on which the engine reports commits.
	out      []broker.Outgoing
	refusals []refusal // among out
	arena    []byte    // subjects, headers and bodies of out; slices of it stay valid when it grows
	// inDoubt has messages of failed writes, with the outcomes that they have if the store has applied those.
	inDoubt []engine.Message
}

// refusal is an error response in publisher.out.
type refusal struct {
	index int
	err   error
}

func newPublisher(s *stream) *publisher {
	p := &publisher{stream: s, acks: wire.NewPubAcks(s.Name, s.Domain), gate: refusalGate{stream: s}}
	p.outages.stream = s
	p.window = intake.NewWindow(&s.Memory().Writes, func() { s.inbox().ExpectProgress() })
	options := batch.Options{Env: s.Stream, Acks: p.acks, Usage: &s.js.batchUsage, Limits: s.js.batchLimits}
	p.fast = batch.NewFastSet(options)
	p.atomic = batch.NewAtomicSet(options, func(m *engine.Message, h *wire.PublishHeaders) {
		s.validate(s.Config(), m, h, intake.Published)
	})
	return p
}

func (js *JetStream) batchLimits() batch.Limits {
	s := js.settings.Load()
	return batch.Limits{
		PerStream: s.MaxStreamBatches, PerServer: s.MaxBatches, Messages: s.MaxBatchMessages, Timeout: s.BatchPatience,
	}
}

// handle accepts one published message from the inbox.
func (p *publisher) handle(m *broker.Message) {
	if p.isFutileRetry(m.Reply, m.Header()) {
		return
	}
	if len(p.ingest.publishes) > 0 || p.needsIngest() {
		p.queueForIngest(m)
		return
	}
	p.add(m, nil)
}

// isFutileRetry reports whether a consumer repeats a copy that this stream has stored, and will not acknowledge.
func (p *publisher) isFutileRetry(reply, block []byte) bool {
	if len(block) == 0 || len(reply) == 0 || !p.stream.Config().NoAck {
		return false
	}
	return p.retries.Renew(header.Get(block, wire.HeaderMsgID), p.stream.Now())
}

// add validates a published message and copies it into the write batch. A rejected message goes through the engine too,
// so that all publish acks stay in order. rejection, if not nil, rejects it unconditionally.
func (p *publisher) add(m *broker.Message, rejection error) {
	config := p.stream.config.Load()
	reply := batch.JoinImportedReply(m.Reply, m.Header())
	fast := batch.IsFast(reply)
	p.prepareBatch(fast && p.fast.Restarts(reply) || config.AllowSchedules && schedule.MayCancel(m.Header()))
	added := p.batch.Add(m.Subject, m.Header(), m.Body(), reply)
	var h wire.PublishHeaders
	p.stream.normalize(config, added, &h)
	if len(m.Reply) == 0 {
		adoptRepublished(config.StreamConfig, added, &h)
	}
	if len(h.BatchID) > 0 && config.AllowAtomic {
		if !fast {
			p.addToAtomic(config.StreamConfig, p.batch.Messages[len(p.batch.Messages)-1:], &h)
			return
		}
		h.BatchID = nil // the reply subject takes precedence
	}
	if rejection != nil {
		added.Refusals[engine.OnArrival] = rejection
	}
	p.stream.validate(config.StreamConfig, added, &h, intake.Published)
	p.chains.Join(added, reply)
	if fast {
		p.fast.Add(added, config.NoAck)
	}
	if config.NoAck {
		added.Reply = nil
	}
}

// prepareBatch makes sure that there is a write batch. If the next message's outcome depends on those of earlier ones,
// it waits for them.
func (p *publisher) prepareBatch(dependsOnEarlier bool) {
	if dependsOnEarlier {
		p.submit()
		p.stream.turn().End()
		p.window.Wait()
	}
	if p.batch == nil {
		p.batch = intake.NewBatch()
	}
}

// addToAtomic stages the parts of a message of an atomic batch. They stay in the write batch only so that the first
// carries the response. If the message commits the atomic batch, that is submitted after those that arrived before.
func (p *publisher) addToAtomic(c *api.StreamConfig, parts []engine.Message, h *wire.PublishHeaders) {
	m := &parts[0]
	if c.NoAck {
		m.Reply = nil
	}
	var complete *engine.Batch
	err := checkSizeAndSeal(c, m)
	if err != api.ErrStreamSealed && err != api.ErrStreamMessageExceedsMaximum { // other errors fail the whole batch
		complete, err = p.atomic.Add(parts, h)
	}
	for i := range parts {
		parts[i].Refusals[engine.OnArrival] = batch.ErrHandled
	}
	if m.Refusals[engine.OnArrival] = cmp.Or(err, batch.ErrHandled); complete == nil {
		return
	}
	m.Reply = nil // the last message of the atomic batch has it
	p.submit()
	p.append(complete)
}

// drained runs when the inbox has no more messages for now.
func (p *publisher) drained() {
	p.runIngest()
	p.submitInTurn()
	p.handled.Add(p.taken)
	p.taken = 0
	p.ingesting.Store(0)
}

// submitInTurn is submit for the end of the inbox's messages, after which the goroutine is free to commit them.
func (p *publisher) submitInTurn() {
	t := p.stream.turn()
	if p.batch == nil || t == nil {
		p.submit()
		return
	}
	switch {
	case !p.window.Fits(intake.Size(p.batch)):
		t.End()
	case p.stream.Config().AllowCounter: // their totals may have to be read
		t.Leave()
	}
	// What arrives during a sync then shares the next one. Only a consumer with a backlog would notice the delay.
	if !p.stream.consumers.CatchesUp() {
		p.stream.inbox().HoldInput()
	}
	p.batch.Turn = t
	p.submit()
}

// submit hands the write batch to the engine, if there is one.
func (p *publisher) submit() {
	if b := p.batch; b != nil {
		p.batch = nil
		p.append(b)
	}
}

// append hands a validated batch to the engine, after waiting for room in the window. Any goroutine may call it.
func (p *publisher) append(b *engine.Batch) {
	p.prepare(b)
	p.appendPrepared(b)
}

// prepare makes a validated batch ready for the engine, on whichever path it is committed. It reads its counters.
func (p *publisher) prepare(b *engine.Batch) {
	if p.stream.Config().AllowCounter && !p.window.Closed() {
		p.stream.totals.Prepare(p.stream.js.ctx, b)
	}
}

// appendPrepared is append for a batch that is ready for the engine.
func (p *publisher) appendPrepared(b *engine.Batch) {
	if p.window.Acquire(b) {
		p.stream.engine.Append(b)
	} else {
		p.decline(b)
	}
}

// noResponders is the status for a message that a change of leader has left unstored. Clients send it again.
var noResponders = header.AppendStatus(nil, "503")

var errStreamEnded = errors.New("it has ended on this server")

// decline responds to the messages of a batch that came after the stream stopped or its leadership ended.
func (p *publisher) decline(b *engine.Batch) {
	var out []broker.Outgoing
	for parts := range publishesOf(b) {
		if !b.Whole && p.outages.keepDeclined(parts) {
			continue
		}
		for i := range parts {
			if m := &parts[i]; len(m.Reply) > 0 && m.Tag == nil {
				out = append(out, p.notStored(m))
			} else if m.Tag == nil && !p.ingestAbandoned.Load() {
				p.reportDrop(drops.StreamClosed, errStreamEnded)
			}
		}
	}
	if len(out) > 0 && p.gate.allows() {
		p.send(nil, out)
	} else {
		out = slices.DeleteFunc(out, p.hasReceiver)
	}
	for i := range out {
		if !out[i].Reached && !p.ingestAbandoned.Load() {
			p.reportDrop(drops.StreamClosed, errStreamEnded)
		}
	}
}

// hasReceiver reports whether a publisher would miss a response that is withheld. Otherwise a drop must be counted.
func (p *publisher) hasReceiver(response broker.Outgoing) bool {
	return p.stream.Broker.Interested(p.stream.Account, string(batch.ResponseSubject(response.Subject)))
}

// send sends responses and republished messages. t is the caller's turn, or nil.
func (p *publisher) send(t *runqueue.Turn, out []broker.Outgoing) {
	for i := range out {
		out[i].Subject = batch.ResponseSubject(out[i].Subject)
	}
	p.stream.SendIn(t, p.stream.service, out)
}

// abandonIngest counts the messages that a transform still has and that the stream would decline. The process may end
// before the transform returns them.
func (p *publisher) abandonIngest() {
	s, messages := p.stream, p.ingesting.Load()
	if messages == 0 || !p.window.Closed() {
		return
	}
	wasAbandoned := p.ingestAbandoned.Swap(true)
	if !wasAbandoned {
		s.Drops().Report(drops.StreamClosed, messages, s.service.Target().ID(), func() string {
			return fmt.Sprintf("stream %q in account %q: %v", s.Name, s.Account, errStreamEnded)
		})
	}
}

// committed sends the publish acks and republished messages of committed batches, and reports each outcome to the
// feature that tagged the message.
func (p *publisher) committed(batches []*engine.Batch) {
	s, config := p.stream, p.stream.config.Load()
	mayRefuse := !slices.ContainsFunc(batches, hasUnconfirmedRefusal) || p.gate.allows()
	for _, b := range batches {
		p.outages.keepFailed(b)
		for i := range b.Messages {
			m := &b.Messages[i]
			if tag, migrated := m.Tag.(*migration); migrated {
				tag.committed(m.Outcome.Err)
			} else if stored := m.Outcome.Time != 0; stored {
				p.out, p.arena = s.actOnStored(config, p.out, p.arena, m)
			} else if m.Outcome.Err != nil {
				p.noteInDoubt(config, m)
			}
			if config.NoAck && len(m.ID) > 0 && m.Outcome.Err == nil {
				p.retries.Remember(m.ID, s.Now())
			}
			earlier := len(p.out)
			p.respond(m)
			if m.Outcome.Err != nil && len(p.out) > earlier {
				p.keepOrWithhold(refusal{earlier, m.Outcome.Err}, mayRefuse)
			}
		}
	}
	if len(p.out) > 0 {
		p.send(batches[0].Turn, p.out)
	}
	for _, r := range p.refusals {
		if !p.out[r.index].Reached { // as behind a stream import, which carries no response back
			p.reportDrop(drops.StreamRefused, r.err)
		}
	}
	p.refusals = nil
	clear(p.out)
	p.out, p.arena = p.out[:0], p.arena[:0]
	if cap(p.arena) > maxAckArena {
		p.arena = nil
	}
	if p.window.Full() || !s.Broker.Ingests() { // otherwise the inbox may be waiting for a transform
		s.inbox().NoteProgress()
	}
	p.window.Release(len(batches))
	for _, b := range batches {
		intake.Recycle(b)
	}
}

// actOnStored passes a stored message to the scheduler, and appends its republished form as appendRepublished does.
func (s *stream) actOnStored(
	config *compiledConfig, out []broker.Outgoing, arena []byte, m *engine.Message,
) ([]broker.Outgoing, []byte) {
	if config.republishMapping != nil {
		out, arena = config.appendRepublished(s.Delegate(), out, arena, m)
	}
	if config.AllowSchedules {
		s.scheduler.Stored(m)
	}
	return out, arena
}

// keepOrWithhold removes the responses to a failed message from the end of p.out, unless it is certainly not stored.
// mayRefuse is the verdict of the gate.
func (p *publisher) keepOrWithhold(r refusal, mayRefuse bool) {
	switch {
	case errors.Is(r.err, engine.ErrUnknown):
	case mayRefuse || !isUnconfirmed(r.err):
		p.refusals = append(p.refusals, r)
		return
	case !p.hasReceiver(p.out[r.index]):
		p.reportDrop(drops.StreamRefused, r.err)
	}
	p.out = slices.Delete(p.out, r.index, len(p.out))
}

// neverFitsCapture reports whether MQTT would wait for ever for room for a message that even the empty stream refuses.
func (p *publisher) neverFitsCapture(m *engine.Message) bool {
	c, overhead := p.stream.Config(), fileOverhead+fileHeaderOverhead
	if c.Storage == api.MemoryStorage {
		overhead = memoryOverhead
	}
	size := int64(len(m.Subject) + len(m.Header) + len(m.Body) + overhead)
	return mqttcopy.AwaitsCapture(m.Reply) && c.MaxBytes > 0 && size >= c.MaxBytes
}

// respond adds the responses to one committed message to p.out.
func (p *publisher) respond(m *engine.Message) {
	if err := m.Outcome.Err; err != nil {
		p.stream.js.noteStoreError(p.stream.Name, err)
		if _, copied := m.Tag.(*mirror.Tag); !copied { // doctor reports that as a stalled transfer
			p.stream.noteIfFull(err)
		}
		if errors.Is(err, engine.ErrFollowing) && len(m.Reply) > 0 && m.Tag == nil {
			p.out = append(p.out, p.notStored(m))
			return
		}
	}
	switch tag := m.Tag.(type) {
	case *batch.Fast:
		p.fast.Committed(tag, m, &p.out)
	case *batch.Atomic:
		if len(m.Reply) > 0 {
			p.out = append(p.out, p.atomic.Response(tag, m))
		}
	case *schedule.Entry:
		p.stream.scheduler.Committed(tag, m.Outcome.Err)
	case *mirror.Tag:
		tag.Committed(m.Outcome.Err)
	default:
		if len(m.Reply) == 0 {
			p.reportDrop(drops.StreamRefused, m.Outcome.Err)
			return
		}
		start := len(p.arena)
		if drop, ok := m.Outcome.Err.(acknowledgedDrop); ok {
			p.arena = append(p.arena, p.stream.dropAcks().Ack(drop.by)...)
		} else if m.Outcome.Err == engine.ErrMaxBytes && p.neverFitsCapture(m) {
			p.arena = p.acks.AppendError(p.arena, api.ErrStreamMessageExceedsMaximum)
		} else if m.Outcome.Err != batch.ErrHandled { // a staged message gets an empty response
			p.arena = p.acks.Append(p.arena, m)
		}
		p.out = append(p.out, broker.Outgoing{Subject: m.Reply, Body: slices.Clip(p.arena[start:])})
	}
}

// reportDrop reports the failure, if there is one, of a message whose publisher gets no response.
func (p *publisher) reportDrop(cause drops.Cause, err error) {
	if _, intended := err.(acknowledgedDrop); intended || err == nil || err == batch.ErrHandled {
		return
	}
	s := p.stream
	s.Drops().Report(cause, 1, s.service.Target().ID(), func() string {
		return fmt.Sprintf("stream %q in account %q: %s", s.Name, s.Account, redact.Rejection(err))
	})
}

// appendRepublished appends the republished form of a stored message to out, if the republish mapping applies to it.
// The new subject and header are appended to arena.
func (c *compiledConfig) appendRepublished(
	delegate runner.Delegate, out []broker.Outgoing, arena []byte, m *engine.Message,
) ([]broker.Outgoing, []byte) {
	start := len(arena)
	arena, ok := c.republishMapping.Append(arena, m.Subject)
	if !ok || reserved.NoDestination(arena[start:]) {
		return out, arena
	}
	republished := broker.Outgoing{Subject: slices.Clip(arena[start:]), Body: m.Body}
	start = len(arena)
	w := header.Extend(arena, m.Header)
	wire.AddStoredAt(&w, c.Name, m.Subject, m.Outcome.Seq, m.Outcome.Time)
	w.AddUint(wire.HeaderLastSequence, m.Outcome.Previous)
	if c.Republish.HeadersOnly {
		w.AddUint(wire.HeaderMsgSize, uint64(len(m.Body)))
		republished.Body = nil
	}
	arena = w.End()
	republished.Header = delegate.MarkCopy(slices.Clip(arena[start:]), m.Subject, republished.Subject)
	return append(out, republished), arena
}
