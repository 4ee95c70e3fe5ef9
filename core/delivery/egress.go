package delivery

import (
	"github.com/trellismq/trellis/core/delivery/getresponse"
	"github.com/trellismq/trellis/core/delivery/internal/latency"
	"github.com/trellismq/trellis/core/delivery/internal/renumber"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxHookChains bounds the chains that a source caches. There are many only if a transform reads the subscriber.
const maxHookChains = 1024

// egress runs the export, import and deliver transforms of one source.
type egress struct {
	from        *profile
	batch       *sourceBatch
	readerCheck *readerCheck
	feedback    *feedback
	builder     *entryBuilder
	deliverer   *deliverer
	random      *randomness
	output      *output
	splitter    *splitter
	tracer      *tracer

	chains  map[chainID]*hookChain      // of the source's pipeline
	clients map[string]pipeline.Clients // likewise, by account
	pending *egressBatch                // non-nil while output.run.entry is egressRun
	scratch *Message                    // see copyOf; nil until needed
}

// chainID identifies a chain within its source.
type chainID struct {
	pipeline.HookPoint
	toBucket bool
	shared   bool // by all subscribers of the account; see pipeline.Clients
}

// hookChain is a chain with the run that is being filled, if any.
type hookChain struct {
	*pipeline.Chain
	run *pipeline.Run
	// class is the same for the chains that have the same results, and differ only in the type of connection.
	class chainID
}

func (eg *egress) chainAt(at chainID) *hookChain {
	chain := eg.chains[at]
	if chain == nil {
		if eg.chains == nil || len(eg.chains) == maxHookChains {
			eg.chains = make(map[chainID]*hookChain)
		}
		chain = &hookChain{Chain: pipeline.NewChain(eg.batch.pipeline, at.HookPoint)}
		chain.ToBucket = at.toBucket
		chain.class = at
		switch {
		case at.shared:
			chain.ShareAmong(eg.clientsOf(at.Account))
			chain.class.Connection = ""
		case at.Hook == transform.OnDeliver:
			chain.class.Connection = eg.clientsOf(at.Account).Representative(at.Connection)
		}
		eg.chains[at] = chain
	}
	return chain
}

func (eg *egress) forgetPipeline() {
	eg.chains = nil
	eg.clients = nil
}

func (eg *egress) dropCaches() {
	eg.forgetPipeline()
	eg.scratch = nil
}

// clearScratch is like that of output.
func (eg *egress) clearScratch() {
	if eg.scratch != nil {
		*eg.scratch = Message{}
	}
}

func (eg *egress) clientsOf(account string) pipeline.Clients {
	clients, found := eg.clients[account]
	if !found {
		if eg.clients == nil || len(eg.clients) == maxHookChains {
			eg.clients = make(map[string]pipeline.Clients)
		}
		clients = eg.batch.pipeline.ClientsOf(account)
		eg.clients[account] = clients
	}
	return clients
}

// add puts m into the batch, and reports whether it has a receiver, provided that no transform drops it.
func (eg *egress) add(e *matchEntry, m *Message) offerResult { return eg.addItem(e, m, nil) }

// addItem is add for a message that may be the response to a get.
func (eg *egress) addItem(e *matchEntry, m *Message, get *getresponse.Response) offerResult {
	if m.phase.isImmediate() { // none of its receivers has a hook
		eg.output.endRun()
		return eg.deliverer.deliverEach(e, m)
	}
	expected := eg.forecast(e, m)
	out := eg.output
	if out.run.entry != &egressRun {
		out.endRun()
		out.run.entry, eg.pending = &egressRun, egressBatches.Get().(*egressBatch)
	}
	b := eg.pending
	b.items = append(b.items, egressItem{
		batch: b, entry: e, message: *m, get: get, expected: expected.accepted, isCopy: e.isCopy(m),
	})
	b.bytes += len(m.Payload)
	if len(b.items) == pipeline.MaxBatch || b.bytes >= pipeline.StepBytes {
		out.endRun()
	}
	return expected
}

// forecast returns the outcome of delivering m if the hooks let it pass. It stops at the first receiver.
func (eg *egress) forecast(e *matchEntry, m *Message) offerResult {
	var result offerResult
	receives := func(d *destination) bool {
		reason := eg.readerCheck.check(d, m)
		result = result.merge(skipped(reason))
		// See withholdDenied.
		isAnswered := reason == skipStoredDenied && (m.kind == verdict.GetResponse || m.expectsAck())
		result.accepted = reason == deliverable || isAnswered
		return result.accepted
	}
	if e.takesReplyPath(eg.from, m) {
		receives(e.replyPath)
		return result
	}
	for i := range e.plain {
		if receives(&e.plain[i]) {
			return result
		}
	}
	for i := range e.queues {
		for j := range e.queues[i].members {
			if receives(&e.queues[i].members[j]) {
				return result
			}
		}
	}
	for i := range e.services {
		if r := &e.services[i]; r.entry.shape != shapeNone || r.entry.hold != nil || r.service.Export.Latency != nil {
			result.accepted = true
			return result
		}
	}
	result.accepted = e.response && e.account(eg.from).responses.find(e.subject) != nil
	return result
}

// deliver runs the hooks of the batch and delivers the results, in steps if a hook yields.
func (eg *egress) deliver() {
	b := eg.pending
	eg.pending = nil
	b.begin(eg.from)
	for rest := b.items; len(rest) > 0 && !eg.returnAllToConsumer(rest); {
		step := b.execute(eg, rest)
		if eg.from.isConnection() && eg.from.sender.IsClosed() {
			eg.feedback.reportAbandoned(len(rest))
			break
		}
		rest = rest[len(step):]
		for i := range step {
			eg.deliverItem(&step[i])
		}
		eg.reportWithheld(step)
		eg.output.endRun() // a service import may have begun another run
		if len(rest) > 0 {
			eg.output.writeAndUnpin() // a worker that drains must not wait for the next step
			b.discard(step)
			step[len(step)-1].message.phase.noteDelivered()
		}
	}
	b.release()
}

func (eg *egress) deliverItem(it *egressItem) {
	eg.output.endRun()
	first, rejected := it.rejection()
	rejected = rejected && !eg.hasSubstitutes(it) // the delivery may end the subscription of one
	if it.splitsBetweenAccounts() || it.message.forStreamsOnly() && it.storedSubject() == nil {
		eg.splitter.deliverSplit(func() { eg.deliverer.deliverEach(it.entry, &it.message) })
	} else {
		result := eg.deliverer.deliverEach(it.entry, &it.message)
		if !result.accepted && it.isUnreached() {
			eg.returnToConsumer(&it.message)
		}
	}
	if rejected {
		eg.reportRejection(it, first)
	}
}

// reportRejection informs the publisher that a hook rejected the message. Without a publisher it logs the rejection.
func (eg *egress) reportRejection(it *egressItem, first rejection.Rejection) {
	eg.feedback.rejections++
	m := it.message
	if stored := it.storedSubject(); stored != nil {
		eg.from.dispatcher.transforms.LogRejection(stored, first.By, first.Reason)
		return
	}
	if scope := it.entry.scope; scope != nil { // an imported request: the requester waits on its own reply subject
		r := scope.account.responses.find(m.Reply)
		if r == nil {
			eg.from.dispatcher.transforms.LogRejection(m.Subject, first.By, first.Reason)
			return
		}
		m.Reply = []byte(r.reply)
		r.finish(latency.NoResponders, nil)
	}
	eg.from.sender.Rejected(m.Subject, m.Reply, first)
}

// sendOutputs sends d the messages that its hooks made of m. It reports false only if d has refused each of them.
func (eg *egress) sendOutputs(d *destination, m *Message) bool {
	offered, taken := false, false
	eg.eachOutput(d, m, func(next *Message, item *pipeline.Item) {
		if item.Changed&transform.Subject != 0 {
			next.StoredSubject = eg.batch.arena.Copy(item.Subject)
		}
		offered = true
		taken = eg.deliverer.sendTransformed(d, next) || taken
	})
	return taken || !offered
}

// eachOutput calls send with each message that the hooks of d made of m, and notes a delivery of which nothing is left.
func (eg *egress) eachOutput(d *destination, m *Message, send func(*Message, *pipeline.Item)) {
	it := m.transformed
	if it.get != nil {
		eg.eachResponse(d, m, send)
		return
	}
	if d.sub.target.subscriber == nil {
		eg.splitter.excludeIfRejected(it, d.hook.beforeDeliver(), d.sub.account)
	}
	outputs := it.outputsOf(d.hook)
	var ack renumber.Ack
	renumbered := false
	remaining := 0 // parts of a consumer's delivery
	if m.expectsAck() {
		n := outputs.len()
		if n != 1 || outputs.count > 1 {
			if report := eg.withholds(d, it, n); report != nil {
				it.withheld = report
				outputs = new(hookOutputs)
				n = 0
			}
		}
		if n == 0 && it.withheld.Cause != withheld.Failed && eg.endsKeyListing(d, m) {
			send(eg.endOfListing(d, m), &pipeline.Item{})
			return
		}
		remaining = n
		if n > 0 || it.withheld.Cause != withheld.Failed {
			ack, renumbered = eg.numberOutputs(d, m, n)
		}
	}
	outputs.each(func(item *pipeline.Item) {
		it.reached = true
		next := eg.apply(m, item)
		mayReachMQTT := d.sub.target.framer != nil || d.sub.target.peer != nil && d.hook.isDeliver()
		if mayReachMQTT && mqttcopy.HasStoredCopy(m.Header()) && !mqttcopy.Announced(next.Header()) {
			// Without its QoS header it would arrive twice.
			next = eg.rebuilt(next, mqttcopy.KeepQoS(m.Header(), next.Header()), next.Body())
		}
		if renumbered && item.Changed&transform.Reply == 0 {
			next.Reply, next.Tail = ack.WithSequence(ack.Sequence), nil
		}
		remaining--
		if remaining > 0 && item.Changed&transform.Reply == 0 {
			next.Reply = split.ContinuedAck(next.Reply)
			next.Tail = nil
		}
		ack.Sequence++
		send(next, item)
	})
}

// apply returns m with the header, payload and reply of a hook's output. It is valid until the next call.
func (eg *egress) apply(m *Message, item *pipeline.Item) *Message {
	next := &m.transformed.batch.scratch
	*next = *m
	next.importParts(item.Changed&^transform.Subject, &item.Message, &eg.batch.arena)
	next.transformed = nil
	return next
}

// MaxPayload implements [pipeline.Owner].
func (eg *egress) MaxPayload() int64 { return eg.from.dispatcher.limits.Load().MaxPayload }

// Report implements [pipeline.Owner].
func (eg *egress) Report(stage string, err error) {
	eg.from.sender.Errorf("Transform %s: %v", stage, err)
}
