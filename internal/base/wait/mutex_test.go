package wait_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

func TestWaiterGivesUpWithoutTheLock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var m wait.Mutex
		m.Lock()
		time.AfterFunc(time.Minute, m.Unlock)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if m.LockContext(ctx) {
			t.Error("it was locked twice")
		}
		if !m.LockContext(t.Context()) {
			t.Error("it was not released")
		}
		m.Unlock()
		synctest.Wait()
		if !m.TryLock() {
			t.Error("the waiter that gave up has kept it")
		}
	})
}

func TestWriterExcludesReaders(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var m wait.RWMutex
		began := time.Now()
		for range 2 {
			m.RLock()
			time.AfterFunc(time.Second, m.RUnlock)
		}
		m.Lock()
		time.AfterFunc(time.Minute, m.Unlock)
		m.RLock()
		if took := time.Since(began); took != time.Minute+time.Second {
			t.Errorf("two readers and a writer took %v", took)
		}
	})
}
