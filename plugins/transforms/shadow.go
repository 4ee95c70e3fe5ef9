package transforms

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// Limits on the copies that wait for the new version. One batch always fits into an empty queue.
	shadowQueueBatches, shadowQueueBytes = 4096, 16 << 20
	// shadowDrainTime is how long a stopped shadow run goes on with its queue.
	shadowDrainTime = time.Second
)

// Shadow runs a prepared version of a transform on copies of real messages, and compares its results with those of
// the installed version, if there is one.
//
// It opens a generation of its own, so the prepared one starts without state, and calls it on one goroutine. Real
// traffic only copies its messages into a bounded queue, or counts them as skipped.
type Shadow struct {
	owner     *Transforms
	candidate *generation
	stages    []passage.Stage // the candidate's, one per hook
	consumer  *passage.Stage  // its stage for consumers; nil if its driver cannot run there
	followers []string        // the transforms that come after it in the prepared pipeline

	queue       chan *shadowBatch
	queuedBytes atomic.Int64
	budget      *budget.Account // pays for the queue; nil for the operator
	queueing    sync.RWMutex    // held for writing to close the queue
	closed      bool            // guarded by queueing
	skipped     atomic.Uint64

	stop   sync.Once
	ctx    context.Context // ends with the time to drain the queue
	cancel context.CancelFunc
	done   chan struct{} // closed when the goroutine has ended

	// These belong to the goroutine until done is closed.
	report  observe.ShadowReport
	portion int // messages in the next call
}

// shadowBatch is a copy of a batch, with the results of the installed version.
type shadowBatch struct {
	transform.Batch
	hook      string
	size      int
	candidate *passage.Stage // nil if the new version does not run at the hook
	// installed is set if the old results are still to be asked for; see inquire.
	installed *passage.Stage
	old       transform.Answer
	oldCost   observe.Cost
}

// StartShadow starts a shadow run of the named transform as a Change from Prepare would install it. A nil Change
// stands for the installed pipeline. The caller must call Stop before it commits or aborts the change.
func (t *Transforms) StartShadow(ctx context.Context, prepared config.Change, name string) (*Shadow, error) {
	next := t.holdPrepared(prepared)
	if next == nil {
		return nil, fmt.Errorf("%q: %w", name, errNoTransform)
	}
	defer next.release()
	at := slices.IndexFunc(next.plan.stages, func(p planned) bool { return p.Name == name })
	if at < 0 {
		return nil, fmt.Errorf("%q: %w", name, errNoTransform)
	}
	p := &next.plan.stages[at]
	candidate, err := t.openGeneration(ctx, *p, true)
	if err != nil {
		return nil, err
	}
	s := &Shadow{
		owner: t, candidate: candidate, stages: candidate.stages(p, next.plan), portion: 1,
		queue: make(chan *shadowBatch, shadowQueueBatches), done: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.budget = t.budgetOf(p.tenant())
	if p.description.Hooks&transform.OnDeliver != 0 {
		s.consumer = new(candidate.consumerStage(*p, next.plan))
	}
	for _, follower := range next.plan.stages[at+1:] {
		s.followers = append(s.followers, follower.Name)
	}
	go s.run()
	if err := t.attach(s); err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// holdPrepared returns the pipeline of a change, or else the installed one, or nil. The caller must release it.
func (t *Transforms) holdPrepared(prepared config.Change) *stageSet {
	c, ok := prepared.(*change)
	if !ok {
		return t.holdCurrent()
	}
	c.next.hold()
	return c.next
}

// Stop ends the run and returns its report. It waits for the queue for up to a second, and for the call in progress.
// Later calls return the same report.
func (s *Shadow) Stop() *observe.ShadowReport {
	s.stop.Do(func() {
		s.owner.detach(s)
		s.closeQueue()
		deadline := time.AfterFunc(shadowDrainTime, s.cancel)
		<-s.done
		deadline.Stop()
		s.cancel()
		s.report.Skipped = s.skipped.Load()
		s.candidate.Release()
	})
	report := s.report
	report.Examples = slices.Clone(report.Examples)
	return &report
}

func (s *Shadow) instrument(stages []passage.Stage) []passage.Stage {
	for _, name := range transform.HookNames() {
		hook, _ := transform.HookNamed(name)
		stages = s.instrumentHook(stages, hook)
	}
	return stages
}

func (s *Shadow) instrumentConsumer(installed passage.Stage) passage.Stage {
	if installed.Name != s.candidate.Name {
		return installed
	}
	parts := watchedParts | s.candidate.description.Reads
	return recordedForConsumer(installed, parts, func(seen sighting) { s.enqueue(seen, s.consumer, nil) })
}

// instrumentHook makes the run see every message that either version selects at a hook, once.
func (s *Shadow) instrumentHook(stages []passage.Stage, hook transform.Hooks) []passage.Stage {
	var candidate *passage.Stage
	selectsNew := selector(selectsNothing)
	parts := watchedParts
	if i := indexOfStage(s.stages, hook, s.candidate.Name); i >= 0 {
		candidate = &s.stages[i]
		selectsNew = candidate.Concerns
		parts |= candidate.Reads &^ transform.Subscriber
	}
	for i := range stages {
		if stages[i].Hook == hook {
			parts |= stages[i].Reads & transform.Subscriber
		}
	}
	var installed *passage.Stage
	see := func(seen sighting) { s.enqueue(seen, candidate, installed) }
	selects := selectsNew
	at := indexOfStage(stages, hook, s.candidate.Name)
	switch {
	case at < 0 && candidate == nil:
		return stages
	case at < 0:
		at = indexOfStage(stages, hook, s.followers...)
		if at < 0 || hook == transform.OnDeliver && s.candidate.tenant() != "" {
			at = len(stages)
		}
	case stages[at].Dependence == transform.OnMessage:
		selectsOld := stages[at].Concerns
		stages[at] = recorded(stages[at], parts, see)
		selects = func(account string, connection auth.ConnectionType, subject []byte) bool {
			return selectsNew(account, connection, subject) && !selectsOld(account, connection, subject)
		}
	default:
		old := stages[at]
		installed = uncounted(old)
		selects = func(account string, connection auth.ConnectionType, subject []byte) bool {
			return selectsNew(account, connection, subject) || old.Concerns(account, connection, subject)
		}
	}
	return slices.Insert(stages, at, probeStage(hook, parts, selects, see))
}

func selectsNothing(string, auth.ConnectionType, []byte) bool { return false }

// indexOfStage returns the index of the first stage at a hook that has one of the names, or -1.
func indexOfStage(stages []passage.Stage, hook transform.Hooks, names ...string) int {
	return slices.IndexFunc(stages, func(s passage.Stage) bool {
		return s.Hook == hook && slices.Contains(names, s.Name)
	})
}

// enqueue copies a batch for the goroutine, or skips it. It runs on the path of real messages, and never blocks.
func (s *Shadow) enqueue(seen sighting, candidate, installed *passage.Stage) {
	n := len(seen.batch.Messages)
	if len(s.queue) == cap(s.queue) || s.queuedBytes.Load() >= shadowQueueBytes {
		s.skipped.Add(uint64(n))
		return
	}
	b := &shadowBatch{
		Batch: cloneBatch(seen.batch), hook: seen.hook(), size: batchSize(seen.batch),
		candidate: candidate, installed: installed,
	}
	if seen.answer != nil {
		b.old.Append(seen.answer)
		b.oldCost = observe.Cost{Messages: uint64(n), Time: seen.took}
		b.size += outputSize(&b.old)
	}
	b.size += n * queuedMessageOverhead
	if !s.offer(b) {
		s.skipped.Add(uint64(n))
	}
}

// offer charges and queues a batch, and reports whether there was room.
func (s *Shadow) offer(b *shadowBatch) bool {
	s.queueing.RLock()
	defer s.queueing.RUnlock()
	if s.closed || s.budget.Reserve(int64(b.size)) != nil {
		return false
	}
	s.queuedBytes.Add(int64(b.size))
	select {
	case s.queue <- b:
		return true
	default:
		s.dequeue(b)
		return false
	}
}

// dequeue ends the charge for a batch.
func (s *Shadow) dequeue(b *shadowBatch) {
	s.queuedBytes.Add(-int64(b.size))
	s.budget.Release(int64(b.size))
}

func (s *Shadow) closeQueue() {
	s.queueing.Lock()
	defer s.queueing.Unlock()
	s.closed = true
	close(s.queue)
}

// queuedMessageOverhead is about what a queued message and its result take beside their bytes.
const queuedMessageOverhead = 256

// outputSize returns the bytes of the replacements in an answer.
func outputSize(answer *transform.Answer) (size int) {
	for i := range answer.Answered() {
		r := answer.Result(i, 0)
		for n := range r.Messages {
			m := r.Message(n, transform.Message{})
			size += messageSize(&m)
		}
	}
	return size
}

// run compares queued batches until the run is stopped and the queue is empty.
func (s *Shadow) run() {
	defer close(s.done)
	for b := range s.queue {
		s.compare(b)
	}
}
