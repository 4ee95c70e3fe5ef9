package engine_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// narrow is a driver that takes little at once.
type narrow struct{ memory.Driver }

func (n narrow) Describe() storage.Description {
	d := n.Driver.Describe()
	d.Limits = storage.Limits{Batch: 4000, Record: 1000, Subject: 100, Header: 200}
	return d
}

// What comes together may be more than the store takes at once. What is too large by itself is refused, and does no harm to the others.
func TestLimitsOfStore(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	stores := storeSet{"main": openDriver(t, narrow{}, "{}")}
	e, err := engine.Open(ctx, engine.Options{Stores: stores})
	if err != nil {
		t.Fatal(err)
	}
	f := newEventFrontend()
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	b := new(engine.Batch)
	for i := range 50 {
		size := 300
		if i%10 == 9 {
			size = 1100
		}
		b.Add(fmt.Append(nil, "a.", i), nil, make([]byte, size), nil)
	}
	b.Add(make([]byte, 101), nil, nil, nil)
	b.Add([]byte("a"), make([]byte, 201), nil, nil)
	s.Append(b)
	b = <-f.settled
	for i := range b.Messages {
		o := b.Messages[i].Outcome
		if refused := i%10 == 9 || i >= 50; refused != errors.Is(o.Err, storage.ErrTooLarge) || !refused && o.Err != nil {
			t.Errorf("message %d: %+v", i, o)
		}
	}
	if got := s.State().Messages; got != 45 {
		t.Errorf("%d messages are stored", got)
	}
	if len(f.events) > 0 {
		t.Errorf("event %+v", <-f.events)
	}
	checkDigests(t, e, stores)
}

// A message that the store cannot read any more keeps no stream from starting.
func TestDamagedMessageAtStart(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	stores := &faultyStores{storeSet: storeSet{"main": openStore(t, "memory", "")}}
	e, err := engine.Open(ctx, engine.Options{Stores: stores})
	if err != nil {
		t.Fatal(err)
	}
	f := newFrontend()
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	for _, subject := range []string{"a", "b", "c", "d"} {
		f.publish(t, s, subject, "")
	}
	if err := enginetest.Close(t, e, stores); err != nil {
		t.Fatal(err)
	}
	stores.damaged.Store(2)
	if e, err = engine.Open(ctx, engine.Options{Stores: stores}); err != nil {
		t.Fatal(err)
	}
	if got := e.Recovered()[0].State(); got.Messages != 3 || got.Last != 4 {
		t.Errorf("%+v", got)
	}
	if err := e.Close(ctx); err != nil {
		t.Fatal(err)
	}
}
