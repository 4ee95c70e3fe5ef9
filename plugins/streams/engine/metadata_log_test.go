package engine_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// What is kept beside the messages of a stream does not grow for ever, and says the same when it was written anew.
func TestMetadataLogStaysShort(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	stores := storeSet{"main": openStore(t, "memory", "")}
	e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
	if err != nil {
		t.Fatal(err)
	}
	f := newFrontend()
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"},
		engine.Settings{Store: "main", MaxMessages: 5000, Duplicates: time.Hour, Expiring: true}, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	b := new(engine.Batch)
	for i := range testsize.ForRace(150_000, 15_000) {
		m := b.Add([]byte("a"), nil, nil, nil)
		m.TTL = []time.Duration{0, time.Hour, engine.Never}[i%3]
		if i < 3 {
			m.Bookmark = &engine.SourceOffset{Name: "origin", Identity: "first", Seq: uint64(i + 1)}
		}
		if i%10 == 0 {
			m.ID = []byte(fmt.Sprint(i))
		}
		if len(b.Messages) == 1000 {
			s.Append(b)
			b = <-f.settled
			b.Reset()
		}
	}
	var bytes uint64
	session, err := stores.Open(ctx, "main")
	if err != nil {
		t.Fatal(err)
	}
	if err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		if l.Label == "test A/S index" {
			bytes = l.Bytes
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if bytes == 0 || bytes > 3<<20/2 {
		t.Errorf("the log of the index has %d bytes", bytes)
	}
	if o := f.tryPublish(s, "a", "", func(m *engine.Message) { m.ID = []byte("10") }); !o.Duplicate || o.Seq != 11 {
		t.Errorf("an id of long ago: %+v", o)
	}
	again := &engine.SourceOffset{Name: "origin", Identity: "first", Seq: 3}
	if o := f.tryPublish(s, "a", "", func(m *engine.Message) { m.Bookmark = again }); !errors.Is(o.Err, engine.ErrSequence) {
		t.Errorf("a copy of long ago: %+v", o)
	}
	checkDigests(t, e, stores)
}
