package jetstream

import (
	"context"
	"testing"
	"time"
)

// Those who try at about the same time share a context. Each has tryFor at least.
func TestOccasion(t *testing.T) {
	t.Parallel()
	var o occasion
	reader, stop := context.WithCancel(t.Context())
	now := time.Now()
	first := o.within(reader, now)
	if o.within(reader, now.Add(tryFor-1)) != first {
		t.Error("another context though the first has tryFor left")
	}
	second := o.within(reader, now.Add(tryFor))
	if second == first {
		t.Error("the same context though less than tryFor may be left")
	}
	stop()
	if second.Err() == nil {
		t.Error("it goes on after its reader's end")
	}
}
