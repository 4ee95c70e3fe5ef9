package transforms

import (
	"context"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestHidingSubjectsFromADriverAllocatesNothing(t *testing.T) {
	var seen transform.Message
	driver := inspector(func(b *transform.Batch) { seen = b.Messages[0] })
	s := &stage{generation: &generation{transformer: driver}, hidden: transform.Subject}
	s.planned.Transform = new(config.Transform)
	batch := &transform.Batch{Messages: []transform.Message{{Subject: []byte("orders"), Payload: []byte("tea")}}}
	allocations := testing.AllocsPerRun(1000, func() {
		if err := s.call(t.Context(), batch, nil); err != nil {
			t.Fatal(err)
		}
	})
	if allocations > 0 {
		t.Errorf("a call allocates %v times", allocations)
	}
	if seen.Subject != nil || string(seen.Payload) != "tea" || string(batch.Messages[0].Subject) != "orders" {
		t.Errorf("the driver gets %q, and the batch then has %q", seen, batch.Messages)
	}
}

// inspector is a transformer that only looks at its batches.
type inspector func(*transform.Batch)

func (i inspector) Transform(_ context.Context, b *transform.Batch, _ *transform.Answer) error {
	i(b)
	return nil
}

func (inspector) Close(context.Context) error { return nil }
