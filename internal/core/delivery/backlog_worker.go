package delivery

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// backlogBatchTime is the time above which a worker's batches shrink. A batch delays its first results, and keeps the
// pipeline that it began with.
const backlogBatchTime = 10 * time.Millisecond

// backlogWorker delivers the backlog of one account. One goroutine at a time runs it.
type backlogWorker struct {
	id      uint64 // identifies the backlog to other servers; never 0
	source  Source
	backlog *transformBacklog
	budget  *budget.Account

	batch     []*backlogEntry
	batchSize int
	publisher *transform.Identity // of the messages that the source holds
	exported  []byte              // of the entry for which match runs
}

func newBacklogWorker(d *Dispatcher, a *Account) *backlogWorker {
	w := &backlogWorker{id: rand.Uint64() | 1, backlog: &a.backlog, budget: d.Budgets().Of(a.name), batchSize: 1}
	w.source.Init(d, SourceConfig{Kind: KindService})
	w.source.worker = w
	w.source.Bind(a, nil)
	w.source.output.crossAccount = true
	return w
}

// run delivers until the backlog is empty.
func (w *backlogWorker) run() {
	for {
		batch := w.backlog.take(w.batch, w.batchSize)
		if len(batch) == 0 {
			return
		}
		began := time.Now()
		w.deliver(batch)
		w.backlog.release(w.budget, batch)
		if time.Since(began) > backlogBatchTime {
			w.batchSize = max(len(batch)/2, 1)
		} else {
			w.batchSize = min(max(2*len(batch), w.batchSize), pipeline.MaxBatch)
		}
		w.batch = emptied(batch)
	}
}

// deliver runs the deliver hook of the current pipeline, and writes the results.
func (w *backlogWorker) deliver(batch []*backlogEntry) {
	s := &w.source
	s.Begin()
	defer s.End()
	var match *matchEntry
	var matched *backlogEntry
	for _, e := range batch {
		if s.dispatcher.ctx.Err() != nil { // the pipeline may be gone
			return
		}
		if e.origin != s.account || e.publisher != w.publisher {
			s.Flush()
			s.Bind(e.origin, nil) // consumers are told there of withheld deliveries
			w.publisher = e.publisher
		}
		m := e.message()
		if match == nil || !bytes.Equal(match.subject, m.Subject) || !bytes.Equal(matched.exported, e.exported) ||
			!slices.Equal(matched.receivers, e.receivers) {
			match = w.match(m.Subject, e)
			matched = e
		}
		if len(match.plain) > 0 {
			s.deliverStored(match, &m)
		}
	}
}

// match returns an entry that leads to those receivers which still subscribe.
func (w *backlogWorker) match(name []byte, from *backlogEntry) *matchEntry {
	e := &matchEntry{subject: name, checked: true, watchesCopies: w.source.egress.active()}
	w.exported = from.exported
	defer func() { w.exported = nil }()
	for _, r := range from.receivers {
		if r.sub.closed.Load() || r.sub.target.closed.Load() {
			continue
		}
		d := e.newDestination(&w.source, r.sub)
		d.shadow = r.shadow
		e.plain = append(e.plain, d)
	}
	e.findSafeSize()
	e.shape = e.chooseShape()
	return e
}
