package commit

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// counted returns workers, and the numbers of goroutines that they have started and that still run.
func counted(stop chan struct{}) (w *Workers, started, running *atomic.Int32) {
	started = new(atomic.Int32)
	running = new(atomic.Int32)
	return NewWorkers(func(work func()) {
		started.Add(1)
		running.Add(1)
		go func() {
			defer running.Add(-1)
			work()
		}()
	}, stop), started, running
}

func TestSuccessiveTasksShareAGoroutine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		defer close(stop)
		w, started, _ := counted(stop)
		var done atomic.Int32
		for range 10 {
			w.Go(func() { done.Add(1) })
			synctest.Wait()
		}
		if done.Load() != 10 || started.Load() != 1 {
			t.Errorf("%d tasks ran on %d goroutines, want 10 on 1", done.Load(), started.Load())
		}
	})
}

func TestBlockedTasksHoldUpNoOtherAndLeaveFewGoroutines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stop, release := make(chan struct{}), make(chan struct{})
		w, _, running := counted(stop)
		expect := func(when string, want int32) {
			synctest.Wait()
			if got := running.Load(); got != want {
				t.Errorf("%s: %d goroutines, want %d", when, got, want)
			}
		}
		for range 100 {
			w.Go(func() { <-release })
		}
		expect("while all tasks block", 100)
		close(release)
		expect("after the tasks", maxIdleWorkers)
		close(stop)
		expect("after the stop", 0)
		late := make(chan struct{})
		w.Go(func() { close(late) })
		<-late
		expect("after a late task", 0)
	})
}
