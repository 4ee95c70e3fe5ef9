package engine_test

import (
	"errors"
	"testing"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

func TestValueCacheIsNeverStale(t *testing.T) {
	t.Parallel()
	if !fastpath.Enabled("value-cache") {
		t.Skip("the cache is turned off")
	}
	ctx := t.Context()
	e, s, f := openIn(t, openDisk(t, faulty.New()), engine.Settings{})
	var page storage.Frame
	expect := func(key, want string) {
		t.Helper()
		_, err := s.Get(ctx, &engine.Lookup{Select: engine.Latest, Filters: []string{key}}, &page)
		if want == "" && errors.Is(err, engine.ErrNotFound) {
			return
		}
		if err != nil || len(page.Records) != 1 || string(page.Records[0].Payload) != want {
			t.Fatalf("%s: %+v, %v, want %q", key, page.Records, err, want)
		}
	}
	first := f.publish(t, s, "a", "one")
	f.publish(t, s, "b", "two")
	expect("a", "one")
	expect("b", "two") // in the memory of the page that had the other one
	kept := e.CachedValueBytes()
	if expect("a", "one"); kept == 0 || e.CachedValueBytes() != kept {
		t.Errorf("%d bytes were kept, and %d when the same was asked again", kept, e.CachedValueBytes())
	}

	second := f.publish(t, s, "a", "three")
	expect("a", "three")
	if err := s.Remove(ctx, second, false); err != nil {
		t.Fatal(err)
	}
	expect("a", "one")
	if err := s.Remove(ctx, first, true); err != nil {
		t.Fatal(err)
	}
	if expect("a", ""); e.CachedValueBytes() != 0 {
		t.Errorf("%d bytes are kept after a message was erased", e.CachedValueBytes())
	}
}
