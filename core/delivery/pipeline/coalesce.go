package pipeline

import (
	"context"

	"github.com/trellismq/trellis/sdk/transform"
)

// Coalescer is a transformer that can pass several consecutive batches of one source to its plugin in one round trip.
// The plugin is still called with one batch after the other.
type Coalescer interface {
	// BatchesPerTrip returns how many full batches should share a round trip now. Below 2, none should.
	BatchesPerTrip() int
	// TransformBatches is Transform for each batch in turn. It may stop early, as it does after a failure, and returns
	// how many batches it has dealt with, at least one. The others need another call.
	TransformBatches(ctx context.Context, batches []*transform.Batch, answers []*transform.Answer) (handled int)
}

// BatchesPerTrip is that of the stage's [Coalescer], or 1 if it has none.
func (s *Stage) BatchesPerTrip() int {
	if c, ok := s.Transformer.(Coalescer); ok {
		return c.BatchesPerTrip()
	}
	return 1
}
