package storagetest

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// outlives is a store that calls done a moment after Close, for the results that it has held back or repeats.
type outlives struct {
	storage.Store
	holds, repeats func(err error) bool

	mu    sync.Mutex
	later []func()
}

func (s *outlives) Submit(b *storage.Batch, done func(error)) error {
	return s.Store.Submit(b, func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.holds(err) || s.repeats(err) {
			s.later = append(s.later, func() { done(err) })
		}
		if !s.holds(err) {
			done(err)
		}
	})
}

func (s *outlives) Close(ctx context.Context) (storage.State, error) {
	state, err := s.Store.Close(ctx)
	time.AfterFunc(50*time.Millisecond, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, done := range s.later {
			done()
		}
	})
	return state, err
}

func TestCallbackAfterCloseIsNoticed(t *testing.T) {
	t.Parallel()
	never, failed := func(error) bool { return false }, func(err error) bool { return err != nil }
	for name, test := range map[string]struct {
		holds, repeats func(error) bool
		want           string
	}{
		"a failure is reported late":  {failed, never, "was not done when Close returned"},
		"a failure is reported again": {never, failed, "was called after Close had returned"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newShelves()
			d.mistake.store = func(s storage.Store) storage.Store {
				return &outlives{Store: s, holds: test.holds, repeats: test.repeats}
			}
			got := check{lateCallbackCheck, (*kit).endsCallbacks}.failure(t, d.suite(d))
			if !strings.Contains(got, test.want) {
				t.Errorf("%s: the check says %q, want %q", name, got, test.want)
			}
			time.Sleep(time.Second)
		})
	}
}
