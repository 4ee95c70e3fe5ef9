package process

import (
	"context"
	"errors"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/transform"
)

// frozen is a transformer whose process stands still, and is not looked after.
func frozen(t *testing.T) transform.Transformer {
	t.Helper()
	loaded, _, err := load(t, "talks nonsense", "")
	if err != nil {
		t.Fatal(err)
	}
	p := &loaded.Transform.(*transformDriver).timing
	p.check, p.close = time.Hour, patienceOfTests
	opened := openTransform(t, loaded)
	if err := syscall.Kill(loaded.Status().PID, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	await(t, loaded.Status().PID, "T")
	return opened
}

// Deadlines hold when a plugin takes nothing more, and closing does not wait for it as for one that works.
func TestPluginThatTakesNothing(t *testing.T) {
	t.Parallel()
	opened := frozen(t)
	batch := &transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{{Payload: make([]byte, proto.Window)}}}
	for range 3 * lanes {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if err := opened.Transform(ctx, batch, new(transform.Answer)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v", err)
		}
		cancel()
	}
	if err := opened.Close(t.Context()); !errors.Is(err, errHangs) {
		t.Errorf("close: %v", err)
	}
}

// A message that is sent in the moment when its plugin ends is not to blame.
func TestSentToAPluginThatIsGone(t *testing.T) {
	s := &session{over: make(chan struct{})}
	close(s.over)
	if !s.lost(io.EOF) {
		t.Error("it is not shown to the next plugin")
	}
}
