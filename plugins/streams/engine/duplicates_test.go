package engine_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// An id may come again whenever its time is over, and a stream that is read from its store knows it once.
func TestExpiredIDsCanBeReused(t *testing.T) {
	t.Parallel()
	stores, manual := storeSet{"main": openStore(t, "memory", "")}, clocktest.New()
	e, err := engine.Open(t.Context(), engine.Options{Stores: stores, Clock: manual})
	if err != nil {
		t.Fatal(err)
	}
	f, settings := newFrontend(), engine.Settings{Store: "main", Duplicates: time.Second}
	s, err := e.Create(t.Context(), engine.Name{Kind: "test", Account: "A", Stream: "S"}, settings, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	publish := func() {
		t.Helper()
		if o := f.tryPublish(s, "a", "", func(m *engine.Message) { m.ID = []byte("daily") }); o.Duplicate || o.Err != nil {
			t.Fatalf("%+v", o)
		}
	}
	for range 2000 {
		publish()
		manual.Advance(2 * time.Second)
	}
	settings.Duplicates = time.Hour
	if err := s.Update(t.Context(), settings, nil); err != nil {
		t.Fatal(err)
	}
	publish()
	checkDigests(t, e, stores)
}
