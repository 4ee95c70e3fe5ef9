package jetstream

import (
	"cmp"
	"strconv"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Limits of atomic batches that hold if the settings say nothing.
const (
	defaultStreamAtomics = 50
	defaultAtomics       = 1000
	defaultBatchMessages = 1000
)

// mostStaged is how many bytes of messages of unfinished atomic batches the server keeps.
const mostStaged = 256 << 20

// Why an atomic batch is abandoned.
const (
	abandonedTimeout     = "timeout"     // nothing came for too long
	abandonedLarge       = "large"       // it has too many messages
	abandonedIncomplete  = "incomplete"  // messages are missing
	abandonedUnsupported = "unsupported" // it needs another level of the API
)

// atomicBatches are the atomic batches of a stream that are not complete.
type atomicBatches struct {
	stream *stream

	mu   sync.Mutex
	open map[string]*atomicBatch // by id
}

// take deals with a message of an atomic batch: it is kept until the last one comes, and then the batch is returned. It runs on the
// service's goroutine.
func (a *atomicBatches) take(c *api.StreamConfig, m *engine.Message, d *directions) (complete *atomicBatch, err error) {
	if err := sizeOrSealObjection(c, m); err == api.ErrStreamSealed || err == api.ErrStreamMessageExceedsMaximum {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	seq, commit := uint64(0), string(d.batchCommit)
	if len(d.batch) > mostFastID {
		return nil, api.ErrAtomicPublishInvalidBatchID
	}
	if seq, err = strconv.ParseUint(subject.View(d.batchSequence), 10, 64); err != nil {
		return nil, api.ErrAtomicPublishMissingSeq
	}
	b, err := a.batchOf(string(d.batch), seq)
	if err != nil {
		return nil, err
	}
	most := uint64(cmp.Or(a.stream.js.settings.Load().MaxBatchMessages, defaultBatchMessages))
	stored := uint64(len(b.messages.Messages))
	switch ended := commit == commitEnd; {
	case commit != "" && commit != commitLast && !ended:
		a.abandon(b, "")
		return nil, api.ErrAtomicPublishInvalidBatchCommit
	case tooNew(m.Header):
		a.abandon(b, abandonedUnsupported)
		return nil, api.ErrRequiredAPILevel
	case seq != stored+1, ended && stored == 0:
		a.abandon(b, abandonedIncomplete)
		return nil, api.ErrAtomicPublishIncompleteBatch
	case seq > most && !ended:
		a.abandon(b, abandonedLarge)
		return nil, api.ErrAtomicPublishTooLargeBatch.With(most)
	case !ended:
		before := b.bytes
		b.add(a.stream, c, m)
		if a.stream.js.staged.Add(int64(b.bytes-before)) > mostStaged {
			a.abandon(b, abandonedLarge)
			return nil, api.ErrInsufficientResources
		}
	}
	b.touched = a.stream.js.Clock.Now()
	if commit == "" {
		return nil, nil
	}
	b.complete(m.Reply, commit == commitEnd)
	a.drop(b)
	return b, nil
}

// batchOf finds a batch, or begins it with its first message. It is called with mu held.
func (a *atomicBatches) batchOf(id string, seq uint64) (*atomicBatch, error) {
	if b := a.open[id]; b != nil {
		return b, nil
	}
	js := a.stream.js
	settings := js.settings.Load()
	if seq != 1 {
		if most := cmp.Or(settings.MaxBatchMessages, defaultBatchMessages); seq > uint64(most) {
			return nil, api.ErrAtomicPublishTooLargeBatch.With(most)
		}
		return nil, api.ErrAtomicPublishIncompleteBatch
	}
	if len(a.open) >= cmp.Or(settings.MaxStreamBatches, defaultStreamAtomics) {
		return nil, api.ErrAtomicPublishTooManyInflight
	}
	if js.atomicBatches.Add(1) > int64(cmp.Or(settings.MaxBatches, defaultAtomics)) {
		js.atomicBatches.Add(-1)
		return nil, api.ErrAtomicPublishTooManyInflight
	}
	b := &atomicBatch{id: id, messages: new(engine.Batch)}
	if a.open == nil {
		a.open = make(map[string]*atomicBatch)
	}
	a.open[id] = b
	a.await(b, cmp.Or(settings.BatchPatience, defaultBatchPatience))
	return b, nil
}

// await abandons a batch when nothing has come for some time.
func (a *atomicBatches) await(b *atomicBatch, patience time.Duration) {
	a.stream.wheel.Arm(&b.timer, patience, func(now time.Time) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.open[b.id] != b {
			return
		}
		if idle := now.Sub(b.touched); idle < patience {
			a.await(b, patience-idle)
			return
		}
		a.abandon(b, abandonedTimeout)
	})
}

// abandon forgets a batch and, if there is a reason, tells of it. It is called with mu held.
func (a *atomicBatches) abandon(b *atomicBatch, reason string) {
	a.drop(b)
	if reason == "" {
		return
	}
	s := a.stream
	advisory := &api.BatchAbandonedAdvisory{Advisory: s.advisory(advisoryType + "stream_batch_abandoned"), Stream: s.name, Batch: b.id, Reason: reason}
	s.tell("BATCH_ABANDONED", func() any { return advisory })
	everywhere := *advisory
	everywhere.Account = s.account
	s.js.tell(s.js.Broker.SystemAccount(), advisorySubject+"STREAM.BATCH_ABANDONED."+s.name, func() any { return &everywhere })
}

// drop forgets a batch. It is called with mu held.
func (a *atomicBatches) drop(b *atomicBatch) {
	delete(a.open, b.id)
	a.stream.wheel.Stop(&b.timer)
	a.stream.js.atomicBatches.Add(-1)
	a.stream.js.staged.Add(-int64(b.bytes))
}

// close forgets all batches.
func (a *atomicBatches) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, b := range a.open {
		a.drop(b)
	}
}
