package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

const oneStore = `{ a: { driver: fake } }`

// placeAndCreate creates a log in store a, as the engine does.
func (s *server) placeAndCreate(id byte) *user {
	s.Helper()
	u := newUser(s.T, s.stores.Store("a"), id)
	if err := s.stores.Catalogue().Place(u.log, "a", "l"); err != nil {
		s.Fatal(err)
	}
	u.must(create)
	return u
}

// crash restarts with the catalogue as it is now, and returns why the stores are refused.
func (s *server) crash(meanwhile func()) error {
	s.Helper()
	path := filepath.Join(s.dir, catalogueName)
	text, err := os.ReadFile(path)
	s.stores.Close(s.Context())
	if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		s.Fatal(err)
	}
	meanwhile()
	s.boot()
	change, err := s.prepare(oneStore)
	if err == nil {
		change.Commit()
	}
	return err
}

func TestCrashWhileLogsAreCreatedOrDroppedIsNoLoss(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.load(oneStore)
	if err := s.stores.Catalogue().Place(storage.LogID{1}, "a", "the first, never created"); err != nil {
		t.Fatal(err)
	}
	if err := s.crash(func() {}); err != nil {
		t.Fatalf("before the log was created: %v", err)
	}
	s.placeAndCreate(2).must(storage.Op{Kind: storage.Drop})
	if err := s.crash(func() {}); err != nil {
		t.Fatalf("before the dropped log was forgotten: %v", err)
	}
	if left := s.stores.Catalogue().In("a"); len(left) > 0 {
		t.Errorf("the catalogue still lists %v", left)
	}
}

func TestCreatedLogThatIsGoneAfterACrashIsMissing(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.load(oneStore)
	s.placeAndCreate(1)
	lost := s.placeAndCreate(2).log
	err := s.crash(func() { delete(s.program["fake"].disk.model.Logs, lost) })
	var missing *MissingError
	if !errors.As(err, &missing) || len(missing.Logs) != 1 || missing.Logs[0] != lost {
		t.Errorf("got %v, want log %v to be missing", err, lost)
	}
}

// Catalogues of the first release confirm no log.
func TestUnconfirmedLogsAreMissingFromAnotherStore(t *testing.T) {
	t.Parallel()
	for name, used := range map[string]bool{"a new store": false, "a store with other logs": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t)
			if used {
				newUser(t, openFake(t, s.program["fake"].disk, Options{}), 9).must(create)
			}
			text := formatLine('+', storage.LogID{1}, catalogueEntry{store: "a", label: "l"})
			if err := os.WriteFile(filepath.Join(s.dir, catalogueName), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			for attempt := range 2 {
				var missing *MissingError
				if _, err := s.prepare(oneStore); !errors.As(err, &missing) {
					t.Fatalf("attempt %d: %v, want a missing log", attempt, err)
				}
			}
		})
	}
}
