package process

import (
	"context"
	"sync"
	"testing"

	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/sdk/host"
)

type hostWithCounters struct{ host.Host }

func (hostWithCounters) GrantsCounters() bool { return true }

func TestPluginCountsForATraceOnlyInTheSpaceOfThatTrace(t *testing.T) {
	t.Parallel()
	h := newTransformHost(hostWithCounters{})
	var batches sync.WaitGroup
	for _, space := range []*scratch.Space{nil, nil, new(scratch.Space), new(scratch.Space)} {
		batches.Go(func() {
			for range 1000 {
				h.begin(scratch.With(context.Background(), space), "A")
				ctx, err := h.batchContext("A")
				h.end("A")
				if err != nil || scratch.From(ctx) != space {
					t.Errorf("a call of the plugin has the space of another batch, or the error %v", err)
					return
				}
			}
		})
	}
	batches.Wait()
}
