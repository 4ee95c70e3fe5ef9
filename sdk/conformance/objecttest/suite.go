package objecttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage/object"
)

// Run checks a driver with settings, given as a JSON object, for a bucket that has no keys beginning with "kit/".
func Run(t *testing.T, driver object.Driver, settings string) {
	open := func(t *testing.T) *bucket {
		parsed, err := conformance.Settings(t, driver.Describe().Options, settings)
		if err != nil {
			t.Fatalf("settings: %v", err)
		}
		opened, err := driver.Open(t.Context(), parsed, new(conformance.Host))
		if err != nil {
			t.Fatalf("open: %v", err)
		}
		t.Cleanup(func() {
			if err := opened.Close(); err != nil {
				t.Errorf("close: %v", err)
			}
		})
		return &bucket{opened, t}
	}
	t.Run("reads ranges", func(t *testing.T) { open(t).readsRanges() })
	t.Run("replaces and deletes", func(t *testing.T) { open(t).replacesAndDeletes() })
	t.Run("works concurrently", func(t *testing.T) { open(t).worksConcurrently() })
	t.Run("ends with its context", func(t *testing.T) { open(t).endsWithContext() })
	t.Run("keeps objects", func(t *testing.T) {
		open(t).put("kit/kept", []byte("kept"))
		open(t).expect("kit/kept", 0, 10, []byte("kept"))
	})
}

type bucket struct {
	object.Bucket
	t *testing.T
}

func (b *bucket) put(key string, data []byte) {
	b.t.Helper()
	if err := b.Put(b.t.Context(), key, data); err != nil {
		b.t.Errorf("writing %s: %v", key, err)
	}
}

func (b *bucket) expect(key string, offset, size int, want []byte) {
	b.t.Helper()
	got := make([]byte, size)
	n, err := b.Get(b.t.Context(), key, int64(offset), got)
	if err != nil || !bytes.Equal(got[:n], want) {
		b.t.Errorf("%d bytes of %s from %d: got %d, want %d that equal them; error %v",
			size, key, offset, n, len(want), err)
	}
}

func (b *bucket) deleteAndExpectMissing(key string) {
	b.t.Helper()
	if err := b.Delete(b.t.Context(), key); err != nil {
		b.t.Errorf("deleting %s: %v", key, err)
	}
	if _, err := b.Get(b.t.Context(), key, 0, make([]byte, 1)); !errors.Is(err, object.ErrNotFound) {
		b.t.Errorf("reading the deleted %s: %v, want: %v", key, err, object.ErrNotFound)
	}
}

func (b *bucket) readsRanges() {
	const key, size = "kit/ranges/a-b_c.0", 6 << 20
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	b.put(key, data)
	for _, r := range [][2]int{
		{0, 1}, {0, size}, {12345, 1 << 20}, {size - 1, 1}, {size - 5, 9}, {size, 1}, {size + 9, 4},
	} {
		b.expect(key, r[0], r[1], data[min(r[0], size):min(r[0]+r[1], size)])
	}
	b.deleteAndExpectMissing(key)
}

func (b *bucket) replacesAndDeletes() {
	b.deleteAndExpectMissing("kit/never/written")
	b.put("kit/one", []byte("the longer first"))
	b.put("kit/one2", []byte("other"))
	b.put("kit/one", []byte("second"))
	b.expect("kit/one", 0, 100, []byte("second"))
	b.deleteAndExpectMissing("kit/one")
	b.deleteAndExpectMissing("kit/one")
	b.expect("kit/one2", 0, 100, []byte("other"))
}

func (b *bucket) worksConcurrently() {
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for round := range 4 {
				key := fmt.Sprintf("kit/busy/%d-%d", i, round)
				b.put(key, []byte(key))
				b.expect(key, 0, 100, []byte(key))
				b.deleteAndExpectMissing(key)
			}
		})
	}
	all.Wait()
}

func (b *bucket) endsWithContext() {
	ctx, cancel := context.WithCancel(b.t.Context())
	cancel()
	if _, err := b.Get(ctx, "kit/absent", 0, make([]byte, 1)); err == nil || errors.Is(err, object.ErrNotFound) {
		b.t.Errorf("reading with a canceled context: %v", err)
	}
}
