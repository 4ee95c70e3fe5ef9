package transforms

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	historySamples, historyBytes = 16, 1 << 20
	// historyPause is the time between two samples once the history has seen historySamples batches.
	historyPause = 10 * time.Second
)

// history holds a few messages that a deployed version has accepted, as a test for the version that replaces it.
type history struct {
	due atomic.Bool // the next batch is sampled; never set for a configured transform

	mu      sync.Mutex
	batches int
	list    sampleList
}

// start begins the sampling, within a pool.
func (h *history) start(pool *budget.Pool) {
	h.list.share = &budget.Share{Pool: pool}
	h.due.Store(true)
}

// release removes the samples of a version that gets no more calls.
func (h *history) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list.release()
}

// record samples the first accepted message of a batch.
func (h *history) record(batch *transform.Batch, answer *transform.Answer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.due.Load() {
		return
	}
	h.batches++
	if h.batches >= historySamples {
		h.due.Store(false)
		time.AfterFunc(historyPause, func() { h.due.Store(true) })
	}
	for i := range batch.Messages {
		if accepts(answer.Result(i, 0)) {
			h.list.makeRoom(historySamples, historyBytes)
			h.list.add(sighting{batch: batch, answer: answer}, i, nil)
			return
		}
	}
}

func (h *history) samples() []probationSample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.list.samples)
}
