package delivery

import (
	"context"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/delivery/getresponse"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// egressBatch is consecutive messages of one source that must pass egress hooks. They stay in the read buffer, pass
// each hook together, and are then delivered in order.
type egressBatch struct {
	items   []egressItem
	outputs []hookOutputs // of all items
	open    []*hookChain  // those with a run at the current depth
	runs    []*pipeline.Run
	bytes   int     // of the items' payloads
	scratch Message // a transformed message
}

var egressBatches = sync.Pool{New: func() any { return new(egressBatch) }}

// egressItem is one message of a batch.
type egressItem struct {
	batch   *egressBatch
	entry   *matchEntry
	message Message
	outputs []hookOutputs // by egressHook.index
	started int           // the depths of hooks to which it has been added

	get      *getresponse.Response // nil unless the message is the response to a get
	withheld *withheld.Report      // why a receiver did not get a consumer's delivery, or nil
	expected bool                  // it had a receiver when it joined the batch
	reached  bool                  // a receiver on this server got the message
	isCopy   bool                  // its header names origins
}

// skips reports whether h need not run for the message, because the entry has its result.
func (it *egressItem) skips(h *egressHook) bool {
	return h.resolved && !it.isCopy && it.storedSubject() == nil
}

// storedSubject returns the subject under which a stream holds the message, or nil.
func (it *egressItem) storedSubject() []byte {
	if it.get != nil {
		return it.get.Stored.Subject
	}
	return it.message.StoredSubject
}

// hookOutputs locates what one message became at one hook: the outputs of count inputs of a run. run is nil if the
// hook did not run for the message.
type hookOutputs struct {
	run          *pipeline.Run
	first, count int
	omitted      bool // see omitUnneededHooks
}

func (o *hookOutputs) each(do func(*pipeline.Item)) {
	for n := o.first; n < o.first+o.count; n++ {
		items := o.run.Outputs(n)
		for i := range items {
			do(&items[i])
		}
	}
}

func (o *hookOutputs) len() (total int) {
	for n := o.first; n < o.first+o.count; n++ {
		total += len(o.run.Outputs(n))
	}
	return total
}

// outputsOf returns what the message became at h, or nil if h did not run for it. Both may be nil.
func (it *egressItem) outputsOf(h *egressHook) *hookOutputs {
	if it == nil || h == nil || it.outputs[h.index].run == nil {
		return nil
	}
	return &it.outputs[h.index]
}

// rejection reports whether any hook rejected the message or one made of it.
func (it *egressItem) rejection() (rejection.Rejection, bool) {
	for _, o := range it.outputs {
		for n := o.first; n < o.first+o.count; n++ {
			if r, rejected := o.run.Rejection(n); rejected {
				return r, true
			}
		}
	}
	return rejection.Rejection{}, false
}

// splitsBetweenAccounts reports whether an export or import hook has split a message that a stream may store.
func (it *egressItem) splitsBetweenAccounts() bool {
	for i, o := range it.outputs {
		if o.count > 0 && o.run.Split(o.first) && it.entry.hooks[i].chain.Hook != transform.OnDeliver {
			return it.storedSubject() == nil
		}
	}
	return false
}

// begin gives each item the room for its outputs.
func (b *egressBatch) begin(from *profile) {
	total := 0
	for i := range b.items {
		total += len(b.items[i].entry.hooks)
	}
	b.outputs = slices.Grow(b.outputs, total)[:total]
	free := b.outputs
	for i := range b.items {
		it := &b.items[i]
		it.outputs = free[:len(it.entry.hooks)]
		free = free[len(it.outputs):]
		it.omitUnneededHooks(from)
	}
}

// execute runs the hooks, one depth after the other. It returns the leading items that have passed them all, which
// are at least one.
func (b *egressBatch) execute(eg *egress, items []egressItem) []egressItem {
	for depth := range maxHookDepth {
		b.startRuns(eg, items, depth)
		for _, chain := range b.open {
			run := chain.run
			chain.run = nil
			run.Execute(eg.batch.transformContext())
		}
		items[0].finish()
		n := 1
		for n < len(items) && items[n].ready() {
			n++
		}
		items = items[:n]
	}
	for i := range items {
		items[i].message.transformed = &items[i]
	}
	return items
}

// finish completes the hooks to which the message has been added.
func (it *egressItem) finish() {
	for _, o := range it.outputs {
		if o.count > 0 {
			o.run.Finish(o.first + o.count - 1)
		}
	}
}

// ready reports whether finish has nothing to do.
func (it *egressItem) ready() bool {
	return !slices.ContainsFunc(it.outputs, func(o hookOutputs) bool {
		return o.count > 0 && !o.run.Ready(o.first+o.count-1)
	})
}

// discard frees the outputs of delivered items.
func (b *egressBatch) discard(items []egressItem) {
	for i := range items {
		for _, o := range items[i].outputs {
			if o.count > 0 {
				o.run.Discard(o.first + o.count)
			}
		}
	}
}

// startRuns adds the messages to their hooks of one depth, unless an earlier step has.
func (b *egressBatch) startRuns(eg *egress, items []egressItem, depth int) {
	b.open = b.open[:0]
	for i := range items {
		it := &items[i]
		for _, h := range it.entry.hooks {
			if h.depth != depth || it.started > depth || it.skips(h) || it.omits(h) {
				continue
			}
			if h.chain.run == nil {
				h.chain.run = pipeline.NewRun(h.chain.Chain, eg)
				h.chain.run.SetScheduler(eg)
				eg.tracer.traceRun(h.chain.run, h.chain.Chain)
				h.chain.run.SetPublisher(eg.from.identity(eg.batch.pipeline.Reads(h.chain.Hook)))
				b.open, b.runs = append(b.open, h.chain), append(b.runs, h.chain.run)
			}
			it.addToHook(eg.batch.transformContext(), h)
		}
		it.started = max(it.started, depth+1)
	}
}

// addToHook adds the message, or the outputs of the previous hook, to the run of h.
func (it *egressItem) addToHook(ctx context.Context, h *egressHook) {
	out := &it.outputs[h.index]
	out.run = h.chain.run
	if h.shared != nil {
		it.continueShared(h)
		return
	}
	add := func(m transform.Message, changed transform.Parts, firstStage, maxOutputs int) {
		if it.get != nil && h.chain.Hook == transform.OnDeliver {
			m.Subject = runner.PresentedSubject(ctx, h.chain.Chain, m.Subject)
		}
		n := out.run.Add(m, changed, firstStage, maxOutputs)
		if h.exported != nil && !it.message.kind.IsStored() {
			out.run.SetExported(h.exported)
		}
		if out.count == 0 {
			out.first = n
		}
		out.count++
	}
	stored := it.storedSubject()
	if h.previous == nil || it.skips(h.previous) {
		var m transform.Message
		it.message.exportParts(allParts, &m)
		switch m.Subject = h.name; {
		case it.get != nil:
			add(it.get.Stored, 0, 0, pipeline.MaxOutputs)
		case stored != nil:
			m.Subject = stored
			add(m, 0, 0, pipeline.MaxOutputs)
		case it.isCopy:
			m.Subject = h.local
			add(m, 0, 0, pipeline.MaxOutputs)
		case h.renamed:
			add(m, transform.Subject, h.firstStage, pipeline.MaxOutputs)
		default:
			add(m, 0, h.firstStage, pipeline.MaxOutputs)
		}
		return
	}
	previous := it.outputs[h.previous.index]
	total := previous.len()
	previous.each(func(item *pipeline.Item) {
		m := item.Message
		switch {
		case item.Changed&transform.Subject != 0:
			m.Subject = h.boundary.translate(m.Subject)
		case stored == nil && h.previous.resolved:
			m.Subject = h.local
		case stored == nil:
			m.Subject = h.name
		}
		if m.Subject != nil {
			add(m, item.Changed, 0, pipeline.MaxOutputs/total)
		}
	})
}

// continueShared adds what the shared part of a deliver hook has made of the message to the run of h.
func (it *egressItem) continueShared(h *egressHook) {
	shared, out := it.outputs[h.shared.index], &it.outputs[h.index]
	for i := range shared.count {
		n := out.run.Continue(shared.run, shared.first+i)
		if i == 0 {
			out.first = n
		}
	}
	out.count = shared.count
}

func (b *egressBatch) release() {
	for _, run := range b.runs {
		run.Release()
	}
	*b = egressBatch{items: emptied(b.items), outputs: emptied(b.outputs), open: emptied(b.open), runs: emptied(b.runs)}
	egressBatches.Put(b)
}
