package wait_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

func TestGroupWaitsForTasksThatStartDuringTheWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var g wait.Group
		start := time.Now()
		g.Go(func() { time.Sleep(2 * time.Second) })
		time.AfterFunc(time.Second, func() { g.Go(func() { time.Sleep(2 * time.Second) }) })
		g.Wait()
		if waited := time.Since(start); waited != 3*time.Second {
			t.Errorf("waited %v, want 3s", waited)
		}
	})
}

func TestGroupRunsEveryTaskBesideConcurrentWaits(t *testing.T) {
	t.Parallel()
	const callers, tasks = 4, 2000
	var g wait.Group
	var ran atomic.Int32
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for range tasks {
				g.Go(func() { ran.Add(1) })
				g.Wait()
			}
		})
	}
	all.Wait()
	if ran.Load() != callers*tasks {
		t.Errorf("%d tasks ran, want %d", ran.Load(), callers*tasks)
	}
}
