package engine_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// On an idle stream the batch has completed at the end of its turn. Under contention no batch is lost or reordered.
func TestAppendCompletesInItsTurn(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"memory", "file"} {
		t.Run(driver, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { appendInTurns(t, driver) })
		})
	}
}

func appendInTurns(t *testing.T, driver string) {
	ctx, stores, f := context.Background(), storeSet{"main": openStore(t, driver, t.TempDir())}, newFrontend()
	e, err := engine.Open(ctx, engine.Options{Stores: stores})
	if err != nil {
		t.Fatal(err)
	}
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	one := func() *engine.Batch {
		b := new(engine.Batch)
		b.Add([]byte("a"), nil, []byte("body"), nil)
		return b
	}
	var watchdog runqueue.Watchdog
	appendInTurn := func() {
		b, turn := one(), watchdog.Begin()
		b.Turn = turn
		s.Append(b)
		turn.Run(runqueue.Duty{})
	}
	for seq := uint64(1); seq <= 20; seq++ {
		synctest.Wait() // only an idle store commits on the caller's goroutine
		appendInTurn()
		select {
		case b := <-f.settled:
			if b.Messages[0].Outcome.Seq != seq {
				t.Errorf("%+v, want sequence %d", b.Messages[0].Outcome, seq)
			}
		default:
			t.Fatalf("message %d is not settled at the end of the turn", seq)
		}
	}
	var appending sync.WaitGroup
	for n := range 6 {
		appending.Go(func() {
			for range 100 {
				if n%2 == 0 {
					s.Append(one())
				} else {
					appendInTurn()
				}
			}
		})
	}
	for seq := uint64(21); seq <= 620; seq++ {
		if b := <-f.settled; b.Messages[0].Outcome.Seq != seq {
			t.Fatalf("%+v, want sequence %d", b.Messages[0].Outcome, seq)
		}
	}
	appending.Wait()
	if err := enginetest.Close(t, e, stores); err != nil {
		t.Fatal(err)
	}
	if err := stores.Close(); err != nil {
		t.Fatal(err)
	}
}
