package store

import (
	"errors"
	"testing"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestAStoreIsNotReclaimedThroughADriverThatIgnoresClaims(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.load(`{ a: { driver: fake } }`)
	d := s.program["fake"].disk
	u := newUser(t, s.stores.Store("a"), 1)
	u.must(create)
	d.fails = storage.ErrFenced
	u.must(appends(1, "one"))
	if err := u.answered(2); !errors.Is(err, storage.ErrFenced) {
		t.Fatalf("the batch: %v", err)
	}
	reopened := d.reopened
	if err := Reclaim(t.Context(), s.stores, "a", nil); !errors.Is(err, storefault.ErrMayTakeOver) {
		t.Errorf("got %v, want %v", err, storefault.ErrMayTakeOver)
	}
	if d.reopened != reopened {
		t.Error("the store was opened, which fences the other server")
	}
}
