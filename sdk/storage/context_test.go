package storage_test

import (
	"context"
	"errors"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

func TestSpaceKeepsTheFieldsOfOuterContexts(t *testing.T) {
	t.Parallel()
	if s := storage.SpaceFrom(t.Context()); s.Limit() != 0 || s.Backlog() != 0 || s.MaxWaste != 0 {
		t.Errorf("an empty context has %d, %d and %d", s.Limit(), s.Backlog(), s.MaxWaste)
	}
	ctx := storage.WithSpace(t.Context(), storage.Space{Limit: func() int64 { return 1 }, MaxWaste: 9})
	ctx = storage.WithSpace(ctx, storage.Space{MaxWaste: 3})
	ctx = storage.WithSpace(ctx, storage.Space{Backlog: func() int64 { return 2 }})
	if s := storage.SpaceFrom(ctx); s.Limit() != 1 || s.Backlog() != 2 || s.MaxWaste != 3 {
		t.Errorf("got %d, %d and %d, want 1, 2 and 3", s.Limit(), s.Backlog(), s.MaxWaste)
	}
}

func TestReaderCanDeclineOnlyAnUnfinishedDownload(t *testing.T) {
	t.Parallel()
	ready := make(chan struct{})
	ctx := storage.WithDownloadHook(t.Context(), func(<-chan struct{}) error { return storage.ErrRemote })
	err := storage.AwaitDownload(ctx, ready)
	if !errors.Is(err, storage.ErrWaitDeclined) || !errors.Is(err, storage.ErrRemote) {
		t.Errorf("an unfinished download: %v", err)
	}
	close(ready)
	if err := storage.AwaitDownload(ctx, ready); err != nil {
		t.Errorf("a finished download: %v", err)
	}
}

func TestWaitForADownloadEndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ctx = storage.WithDownloadHook(ctx, func(<-chan struct{}) error {
		cancel()
		return nil
	})
	if err := storage.AwaitDownload(ctx, make(chan struct{})); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestEachUncachedPassHasItsOwnOnce(t *testing.T) {
	t.Parallel()
	if storage.UncachedPass(t.Context()) != nil {
		t.Error("an ordinary read belongs to a pass")
	}
	first := storage.WithUncachedPass(t.Context())
	second := storage.WithUncachedPass(first)
	drops := 0
	for _, ctx := range []context.Context{first, first, second} {
		storage.UncachedPass(ctx).Do(func() { drops++ })
	}
	if drops != 2 {
		t.Errorf("two passes dropped the cache %d times", drops)
	}
}
