//go:build integration

package plugins

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/runtimes/probe"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestOptionalPartsOfAStoreReachEveryRuntime(t *testing.T) {
	t.Parallel()
	t.Run("compiled", func(t *testing.T) { checkOptionalParts(t, probe.Driver{}) })
	t.Run("process", func(t *testing.T) { checkOptionalParts(t, runtimes.Process(t, "probe").Storage) })
	t.Run("wasm", func(t *testing.T) {
		testsize.FullOnly(t)
		checkOptionalParts(t, runtimes.WASM(t, runtimes.Guest{
			Package:  "github.com/trellismq/trellis/test/kit/runtimes/probe",
			Contract: "Storage", Driver: "driver.Driver{}",
		}).Storage)
	})
}

func checkOptionalParts(t *testing.T, driver storage.Driver) {
	settings := func(user string) *option.Settings {
		s, err := conformance.Settings(t, driver.Describe().Options, fmt.Sprintf(`{"user": %q}`, user))
		must(t, err)
		return s
	}
	_, _, err := driver.Open(storage.RequireExisting(t.Context()), settings("ann"), new(conformance.Host))
	if !errors.Is(err, storage.ErrNoStore) {
		t.Fatalf("opening a store that should exist: %v", err)
	}
	_, _, err = driver.Open(readonly.Request(t.Context()), settings("ann"), new(conformance.Host))
	if !errors.Is(err, readonly.ErrRequested) {
		t.Fatalf("opening a store only for reading: %v", err)
	}
	_, _, err = driver.Open(readonly.RequestProbe(t.Context()), settings("ann"), new(conformance.Host))
	if !errors.Is(err, storage.ErrLocked) {
		t.Fatalf("opening a store only for a probe: %v", err)
	}
	var limit, backlog atomic.Int64
	limit.Store(100)
	ctx := storage.WithSpace(t.Context(), storage.Space{Limit: limit.Load, Backlog: backlog.Load, MaxWaste: 7})
	store, opening, err := driver.Open(ctx, settings("ann"), new(conformance.Host))
	must(t, err)
	defer store.Close(context.Background())
	if opening.BatchBytes != probe.BatchBytes {
		t.Errorf("BatchBytes is %d", opening.BatchBytes)
	}
	expect := func(ctx context.Context, want string) {
		t.Helper()
		err := store.Read(ctx, new(storage.Query), new(storage.Frame))
		if !errors.Is(err, storage.ErrRemote) || !strings.Contains(err.Error(), want) {
			t.Errorf("the driver reports %v, want %s", err, want)
		}
	}
	expect(ctx, "user=ann limit=100 waste=7 cache=used")
	pass := storage.WithUncachedPass(ctx)
	expect(pass, "cache=dropped")
	expect(pass, "cache=bypassed")

	for _, raised := range []*atomic.Int64{&backlog, &limit} {
		raised.Store(200)
		poll.Until(t, func() error {
			if got := opening.Gauge.Crowded(); got != (raised == &backlog) {
				return fmt.Errorf("crowded is %t with a backlog of %d of %d", got, backlog.Load(), limit.Load())
			}
			return nil
		})
	}

	commit, err := store.(interface {
		ReloadCredentials(context.Context, *option.Settings) (func(), error)
	}).ReloadCredentials(ctx, settings("bob"))
	must(t, err)
	expect(ctx, "user=ann")
	commit()
	expect(ctx, "user=bob")
}
