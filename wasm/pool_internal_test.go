package wasm

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Who was woken to replace an instance that failed may find another one idle. Those behind it have their turn all the same.
func TestNobodyWaitsBesideAnIdleInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newPool(2, nil)
		q.live = 2
		go q.take(t.Context())
		synctest.Wait()
		q.mu.Lock()
		q.live-- // and somebody else was told
		q.mu.Unlock()
		q.put(new(instance))
		synctest.Wait()
		if len(q.idle) != 0 {
			t.Error("the instance was not taken")
			q.freed.Signal()
		}
	})
}

func TestWaitingEndsAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newPool(1, nil)
		q.live = 1
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := q.take(ctx); !errors.Is(err, context.DeadlineExceeded) || q.live != 1 {
			t.Errorf("%v, %d instances", err, q.live)
		}
	})
}
