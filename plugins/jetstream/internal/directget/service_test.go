package directget

import (
	"context"
	"testing"
	"time"
)

// Gets that start at about the same time share a context, and each has at least inlineTimeout.
func TestInlineGetsShareADeadline(t *testing.T) {
	t.Parallel()
	var o sharedDeadline
	parent, stop := context.WithCancel(t.Context())
	now := time.Now()
	first := o.context(parent, now)
	if o.context(parent, now.Add(inlineTimeout-1)) != first {
		t.Error("another context though the first has inlineTimeout left")
	}
	second := o.context(parent, now.Add(inlineTimeout))
	if second == first {
		t.Error("the same context though less than inlineTimeout may be left")
	}
	stop()
	if second.Err() == nil {
		t.Error("the context outlives its parent")
	}
}
