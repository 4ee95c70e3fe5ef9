package storage

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const commitTime = 2 * time.Millisecond

type slowApplier struct{ Applier }

func (slowApplier) Apply(_ context.Context, batches []*Batch) (int, error) {
	time.Sleep(commitTime)
	return len(batches), nil
}

func (slowApplier) Close(context.Context) (State, error) { return State{}, nil }

// meanCommitWait returns how long clients wait that pause after each write, and start at different times.
func meanCommitWait(t *testing.T, clients int, pause time.Duration) time.Duration {
	const writes = 200
	s := NewSerial(slowApplier{}, Opening{Epoch: 1}, Limits{}, 1<<20)
	defer s.Close(t.Context())
	var mu sync.Mutex
	var number uint64
	var waited time.Duration
	write := func() {
		began, done := time.Now(), make(chan error, 1)
		mu.Lock()
		number++
		batch := Batch{Epoch: 1, Number: number, Ops: []Op{{Kind: Create, Log: LogID{1}}}}
		err := s.Submit(&batch, func(err error) { done <- err })
		mu.Unlock()
		if err == nil {
			err = <-done
		}
		if err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		waited += time.Since(began)
	}
	var all sync.WaitGroup
	for range clients {
		time.Sleep(pause / time.Duration(clients))
		all.Go(func() {
			for range writes {
				write()
				time.Sleep(pause)
			}
		})
	}
	all.Wait()
	return waited / time.Duration(clients*writes)
}

func TestClientsThatWaitShareASlowCommit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		clients     int
		pause, want time.Duration
	}{
		"one client is not delayed":       {1, commitTime / 10, commitTime},
		"sixteen wait for one commit":     {16, commitTime / 10, commitTime * 11 / 10},
		"slow ones are hardly waited for": {64, commitTime * 19 / 2, commitTime * 16 / 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := meanCommitWait(t, c.clients, c.pause); got > c.want {
				t.Errorf("%s: a write takes %v, want at most %v", name, got, c.want)
			}
		})
	}
}
