package store

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

func TestIncarnationChangesOnlyWhenWritesMayBeLost(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, sync   string
		killed       bool
		boot         string
		between      func(t *testing.T, s *Store)
		wiped, stays bool
	}{
		{name: "restart", sync: "always", boot: "b", stays: true},
		{name: "power loss with every write synced", sync: "always", killed: true, boot: "b", stays: true},
		{name: "kill without sync", sync: "interval", killed: true, boot: "a", stays: true},
		{name: "clean stop without sync", sync: "interval", boot: "b", stays: true},
		{name: "power loss without sync", sync: "interval", killed: true, boot: "b"},
		{name: "wiped", sync: "always", boot: "a", wiped: true},
		{name: "restored", sync: "always", boot: "a", between: func(t *testing.T, s *Store) {
			if err := s.EndIncarnation(t.Context()); err != nil {
				t.Fatal(err)
			}
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "store")
			settings := fmt.Sprintf(`{"dir": %q, "journal_size": "4M", "sync": %q}`, dir, test.sync)
			s, first := openIncarnation(t, file.Driver{}, settings, "a")
			if test.between != nil {
				test.between(t, s)
			}
			if test.killed {
				s.incarnation = incarnationDocument{} // so that Close records nothing
			}
			if _, err := s.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if test.wiped {
				if err := os.RemoveAll(dir); err != nil {
					t.Fatal(err)
				}
			}
			s, second := openIncarnation(t, file.Driver{}, settings, test.boot)
			defer s.Close(t.Context())
			if (first == second) != test.stays {
				t.Errorf("incarnation %d became %d", first, second)
			}
		})
	}
}

func TestIncarnationChangesAfterAPowerLossBeforeTheFirstSync(t *testing.T) {
	t.Parallel()
	const settings = `{"dir": "d", "journal_size": "64k", "sync": "interval", "sync_interval": "1h"}`
	d := faulty.New()
	s, _ := openIncarnation(t, file.Driver{Disk: d}, settings, "a")
	if _, err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	s, first := openIncarnation(t, file.Driver{Disk: d}, settings, "a")
	defer s.Close(t.Context())
	restarted, second := openIncarnation(t, file.Driver{Disk: d.Crash(faulty.LoseUnsynced())}, settings, "b")
	defer restarted.Close(t.Context())
	if first == second {
		t.Error("the store passes for one that was closed")
	}
}

func TestVolatileStoreHasANewIncarnationAtEachStart(t *testing.T) {
	t.Parallel()
	a, first := openIncarnation(t, memory.Driver{}, `{}`, "a")
	defer a.Close(t.Context())
	b, second := openIncarnation(t, memory.Driver{}, `{}`, "a")
	defer b.Close(t.Context())
	if again, err := a.Incarnation(t.Context()); err != nil || again != first || first == second {
		t.Errorf("incarnations %d, %d and %d: %v", first, again, second, err)
	}
}

func openIncarnation(t *testing.T, driver storage.Driver, settings, boot string) (*Store, uint64) {
	t.Helper()
	read, err := conformance.Settings(t, driver.Describe().Options, settings)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(t.Context(), Options{Name: "main", Driver: driver, Settings: read, Host: new(conformance.Host)})
	if err != nil {
		t.Fatal(err)
	}
	incarnation, err := s.incarnationAt(t.Context(), boot)
	if err != nil || incarnation == 0 {
		t.Fatal(incarnation, err)
	}
	return s, incarnation
}
