package jetstream

import (
	"bytes"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// failedDeletions takes a test's log, and counts the failures to delete an inactive consumer.
type failedDeletions struct {
	testing.TB
	count atomic.Int64
}

func (f *failedDeletions) Output() io.Writer { return f }

func (f *failedDeletions) Write(line []byte) (int, error) {
	f.count.Add(int64(bytes.Count(line, []byte("Failed to delete an inactive consumer"))))
	return len(line), nil
}

func TestFailedDeletionOfAnInactiveConsumerIsRepeatedOnceASecond(t *testing.T) {
	t.Parallel()
	var fault atomic.Pointer[error]
	log, manual := &failedDeletions{TB: t}, manualClock()
	_, c := startStreamWithClock(log, manual, `{"name":"S"}`, memory.Driver{}, "{}",
		func(s storage.Store) storage.Store { return failing{s, &fault} })
	c.consumer("C", `"ack_policy":"explicit","inactive_threshold":300000000`)
	fault.Store(&storage.ErrFull)
	began := manual.Now()
	for deadline := time.Now().Add(timeout); log.count.Load() < 3; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("only %d attempts", log.count.Load())
		}
		manual.Advance(100 * time.Millisecond)
	}
	if took := manual.Now().Sub(began); took < 2*time.Second {
		t.Errorf("%d attempts in %v", log.count.Load(), took)
	}
}
