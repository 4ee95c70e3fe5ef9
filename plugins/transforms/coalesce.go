package transforms

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// maxBatchesPerTrip is the largest number of batches in one round trip to a plugin.
	maxBatchesPerTrip = 16
	// A round trip is sized to take at most maxTripTime, and at most one tripsPerTimeout-th of the timeout.
	maxTripTime     = 100 * time.Millisecond
	tripsPerTimeout = 16
)

// coalescing is a transformer whose runtime can send several batches in one request.
type coalescing interface {
	// Coalesces reports whether the plugin accepts such requests.
	Coalesces() bool
	// TransformBatches is TransformWithin for consecutive batches. It deals with at least one, and with none after one
	// that fails. err belongs to the last that it has dealt with.
	TransformBatches(
		ctx context.Context, timeout time.Duration, batches []*transform.Batch, answers []*transform.Answer,
	) (handled int, err error)
}

// pace is how long a transformer has last taken for a full batch. It is 0 before the first, and after a failure.
type pace struct{ nanoseconds atomic.Int64 }

// record notes the outcome of a round trip that began with a batch.
func (p *pace) record(first *transform.Batch, perBatch time.Duration, err error) {
	switch {
	case err != nil:
		p.nanoseconds.Store(0)
	case len(first.Messages) == pipeline.MaxBatch:
		p.nanoseconds.Store(max(int64(perBatch), 1))
	}
}

// batchesPerTrip returns how many batches fit into a round trip.
func (p *pace) batchesPerTrip(timeout time.Duration) int {
	perBatch := time.Duration(p.nanoseconds.Load())
	if perBatch == 0 {
		return 1
	}
	fitting := min(maxTripTime, timeout/tripsPerTimeout) / perBatch
	return int(min(max(fitting, 1), maxBatchesPerTrip))
}

var _ pipeline.Coalescer = (*stage)(nil)

// BatchesPerTrip implements pipeline.Coalescer. A crash loses the results of a whole trip, so a driver with effects
// gets single batches. So does one with a second hook, where delivery would call it during the next trip, and one that
// takes turns of a budget.
func (s *stage) BatchesPerTrip() int {
	plugin, ok := s.transformer.(coalescing)
	needsSingleBatches := s.description.Effects || len(s.config.On) > 1 || s.budget != nil
	if !ok || needsSingleBatches || !plugin.Coalesces() {
		return 1
	}
	if s.portion.of(pipeline.MaxBatch) < pipeline.MaxBatch {
		return 1
	}
	return s.pace.batchesPerTrip(s.timeout)
}

// TransformBatches implements pipeline.Coalescer. Each batch is checked and counted as a call of its own.
func (s *stage) TransformBatches(ctx context.Context, batches []*transform.Batch, answers []*transform.Answer) int {
	held := s.TryHold()
	if !held {
		return len(batches) // without results, like Transform
	}
	defer s.Release()
	scoped, _ := s.scope(ctx, batches[0]) // only a tenant gets another batch
	began := time.Now()
	handled, failure := s.transformer.(coalescing).TransformBatches(scoped, s.timeout, batches, answers)
	perBatch := time.Since(began) / time.Duration(handled)
	s.pace.record(batches[0], perBatch, failure)
	for i, batch := range batches[:handled] {
		var err error
		if i == handled-1 {
			err = failure
		}
		sampled := s.beginCall()
		if s.needsSmallerPortions(batch, answers[i], err) {
			s.portion.messages.Store(1)
			_ = s.evaluateInPortions(ctx, batch, answers[i]) // a message without a result shows the failure
			s.recordResults(batch, answers[i])
			continue
		}
		if !sampled.IsZero() {
			sampled = sampled.Add(-perBatch)
		}
		// A message without a result shows the failure.
		_ = s.finishCall(ctx, batch, answers[i], sampled, s.check(batch, answers[i], err))
		s.recordResults(batch, answers[i])
	}
	return handled
}
