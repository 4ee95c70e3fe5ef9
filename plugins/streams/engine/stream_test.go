package engine_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// open makes an engine with a stream in a store of the memory driver.
func open(t testing.TB, settings engine.Settings) (*engine.Stream, *frontend) {
	t.Helper()
	_, s, f := openIn(t, storeSet{"main": openStore(t, "memory", "")}, settings)
	return s, f
}

// openIn makes an engine with a stream in the store "main".
func openIn(t testing.TB, stores storeSet, settings engine.Settings) (*engine.Engine, *engine.Stream, *frontend) {
	t.Helper()
	ctx := context.Background()
	e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
	if err != nil {
		t.Fatal(err)
	}
	settings.Store = "main"
	f := newFrontend()
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, settings, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkDigests(t, e, stores) })
	return e, s, f
}

// checkDigests closes an engine, replays its command log, and opens another one on its stores: it must know the same of all streams.
func checkDigests(t testing.TB, e *engine.Engine, stores enginetest.Stores) {
	t.Helper()
	ctx := context.Background()
	lived := enginetest.Digests(e.Streams())
	if err := enginetest.Close(t, e, stores); err != nil {
		t.Fatal(err)
	}
	again, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
	if err != nil {
		t.Fatal(err)
	}
	if rebuilt := enginetest.Digests(again.Streams()); !maps.Equal(lived, rebuilt) {
		t.Errorf("what was rebuilt is not what was lived through: %v, %v", lived, rebuilt)
	}
	if err := again.Close(ctx); err != nil {
		t.Fatal(err)
	}
}

// get returns the sequences that a lookup finds.
func get(t testing.TB, s *engine.Stream, q engine.Lookup) ([]uint64, engine.LookupResult, error) {
	t.Helper()
	var f storage.Frame
	found, err := s.Get(context.Background(), &q, &f)
	var seqs []uint64
	for _, r := range f.Records {
		seqs = append(seqs, r.Seq)
	}
	return seqs, found, err
}

func TestLookups(t *testing.T) {
	t.Parallel()
	s, f := open(t, engine.Settings{})
	var times []time.Time
	for i := range 9 {
		f.publish(t, s, fmt.Sprint("a.", i%3), "12345")
		var page storage.Frame
		if _, err := s.Get(context.Background(), &engine.Lookup{Seq: uint64(i + 1)}, &page); err != nil {
			t.Fatal(err)
		}
		times = append(times, time.Unix(0, page.Records[0].Time))
	}
	for _, c := range []struct {
		q    engine.Lookup
		want []uint64
		left uint64
		err  error
	}{
		{engine.Lookup{Select: engine.From, Seq: 2, Messages: 3, Count: true}, []uint64{2, 3, 4}, 5, nil},
		{engine.Lookup{Select: engine.From, Filters: []string{"a.1", "a.2"}, Messages: 3, Count: true}, []uint64{2, 3, 5}, 3, nil},
		{engine.Lookup{Select: engine.From, Messages: 9, Bytes: 9, Count: true}, []uint64{1, 2}, 7, nil},
		{engine.Lookup{Select: engine.From, Since: times[4], Filters: []string{"a.0"}}, []uint64{7}, 0, nil},
		{engine.Lookup{Select: engine.From, Since: times[8].Add(1)}, nil, 0, engine.ErrNotFound},
		{engine.Lookup{Select: engine.LatestOfEach, Messages: 9}, []uint64{7, 8, 9}, 0, nil},
		{engine.Lookup{Select: engine.LatestOfEach, Messages: 2, Seq: 7}, []uint64{7, 8}, 1, nil},
		{engine.Lookup{Select: engine.LatestOfEach, Messages: 9, UpTo: 7}, []uint64{5, 6, 7}, 0, nil},
		{engine.Lookup{Select: engine.LatestOfEach, Messages: 9, Before: times[4]}, []uint64{2, 3, 4}, 0, nil},
		{engine.Lookup{Select: engine.LatestOfEach, Messages: 9, Before: times[0]}, nil, 0, engine.ErrNotFound},
		{engine.Lookup{Select: engine.LatestOfEach, Messages: 9, Subjects: 2}, nil, 0, engine.ErrTooMany},
		{engine.Lookup{Select: engine.LatestOfEach, Messages: 9, Filters: []string{"b"}}, nil, 0, engine.ErrNotFound},
	} {
		seqs, found, err := get(t, s, c.q)
		if !slices.Equal(seqs, c.want) || found.Left != c.left || !errors.Is(err, c.err) {
			t.Errorf("%+v: %v, %+v, %v, want %v and %d left, %v", c.q, seqs, found, err, c.want, c.left, c.err)
		}
	}
	if first, err := s.FirstTime(context.Background()); !first.Equal(times[0]) || err != nil {
		t.Errorf("the first message is of %v, %v, want %v", first, err, times[0])
	}
}

func TestSubjectsAndGaps(t *testing.T) {
	t.Parallel()
	s, f := open(t, engine.Settings{FirstSequence: 100})
	b := new(engine.Batch)
	for i := range 20000 {
		b.Add([]byte(fmt.Sprint("a.", i%10000)), nil, nil, nil)
	}
	s.Append(b)
	<-f.settled
	ctx := context.Background()
	if _, err := s.Purge(ctx, engine.Purge{Filter: "a.7"}); err != nil {
		t.Fatal(err)
	}
	if err := s.Remove(ctx, 20099, false); err != nil {
		t.Fatal(err)
	}
	names, count := 0, uint64(0)
	s.Subjects("a.*", func(name []byte, n uint64) bool {
		names++
		count += n
		return true
	})
	if names != 9999 || count != 19997 {
		t.Errorf("%d subjects with %d messages", names, count)
	}
	s.Subjects("a.9", func(name []byte, n uint64) bool {
		if string(name) != "a.9" || n != 2 {
			t.Errorf("%s has %d messages", name, n)
		}
		return true
	})
	var gaps []storage.Range
	s.Gaps(func(g storage.Range) bool {
		gaps = append(gaps, g)
		return true
	})
	if want := []storage.Range{{First: 107, Last: 107}, {First: 10107, Last: 10107}, {First: 20099, Last: 20099}}; !slices.Equal(gaps, want) {
		t.Errorf("gaps %v, want %v", gaps, want)
	}
}

func TestUpdate(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	s, f := open(t, engine.Settings{Store: "main"})
	for i := range 100 {
		f.publish(t, s, fmt.Sprint("a.", i%10), strings.Repeat("x", 7))
	}
	for _, c := range []struct {
		settings engine.Settings
		want     uint64
	}{
		{engine.Settings{Store: "main", MaxPerSubject: 8}, 80},
		{engine.Settings{Store: "main", MaxMessages: 50}, 50},
		{engine.Settings{Store: "main", MaxBytes: 105}, 10},
	} {
		if err := s.Update(ctx, c.settings, []byte("new")); err != nil {
			t.Fatal(err)
		}
		if got := s.State().Messages; got != c.want {
			t.Errorf("%+v: %d messages, want %d", c.settings, got, c.want)
		}
	}
	if string(s.Config()) != "new" {
		t.Errorf("config %q", s.Config())
	}
}

func TestDelete(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	s, f := open(t, engine.Settings{})
	f.publish(t, s, "a", "b")
	if err := s.Delete(ctx); err != nil {
		t.Fatal(err)
	}
	b := new(engine.Batch)
	b.Add([]byte("a"), nil, nil, nil)
	s.Append(b)
	if b = <-f.settled; !errors.Is(b.Messages[0].Outcome.Err, engine.ErrDeleted) {
		t.Errorf("appended to a stream that was deleted: %+v", b.Messages[0].Outcome)
	}
	if err := s.Delete(ctx); !errors.Is(err, engine.ErrDeleted) {
		t.Errorf("deleted twice: %v", err)
	}
}
