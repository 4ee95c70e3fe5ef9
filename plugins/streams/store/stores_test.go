package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/storage"
)

// server is what has stores in these tests.
type server struct {
	*testing.T
	stores  *Stores
	program program
	dir     string
	mu      sync.Mutex
	log     bytes.Buffer
}

func newServer(t *testing.T) *server {
	s := &server{T: t, program: newProgram(), dir: t.TempDir()}
	s.boot()
	t.Cleanup(func() { s.stores.Close(context.Background()) })
	return s
}

func (s *server) boot() {
	s.stores = NewStores(s.program, clock.System(), slog.New(slog.NewTextHandler(s, nil)))
}

func (s *server) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *server) logged(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.log.String(), text)
}

func (s *server) prepare(block string) (config.Change, error) {
	s.Helper()
	return s.stores.Prepare(s.Context(), nil, options(s.T, fmt.Sprintf("store_dir: %q\nstorage %s", s.dir, block)))
}

// load goes over to a configuration.
func (s *server) load(block string) {
	s.Helper()
	change, err := s.prepare(block)
	if err != nil {
		s.Fatal(err)
	}
	change.Commit()
}

// statuses are the names and phases of all stores.
func (s *server) statuses() string {
	var all []string
	for _, status := range s.stores.Statuses() {
		all = append(all, fmt.Sprintf("%s %s %d", status.Name, status.Phase, status.Logs))
	}
	return strings.Join(all, ", ")
}

// A reload opens and closes stores, moves roles, and refuses what cannot change; one that is
// refused changes nothing.
func TestReload(t *testing.T) {
	s := newServer(t)
	s.load(`{ a: { driver: fake } }`)
	s.load(`{ default: b, a: { driver: fake }, b: { driver: far } }`)
	if got := s.statuses(); got != "a online 0, b online 0, memory online 0" {
		t.Errorf("stores: %s", got)
	}
	if s.stores.Of(Default) != s.stores.Store("b") || s.stores.Of(Memory) != s.stores.Store("memory") {
		t.Error("roles are not as configured")
	}
	before := s.stores.Store("a")
	if _, err := s.prepare(`{ default: b, a: { driver: fake, shelf: other }, b: { driver: far } }`); !errors.Is(err, errStoreChanges) {
		t.Errorf("other settings: %v", err)
	}
	s.program["file"].disk.reopens = errDisk
	if _, err := s.prepare(`{ default: a, a: { driver: fake }, c: { driver: file, dir: x } }`); !errors.Is(err, errDisk) || !strings.Contains(err.Error(), "c.conf:2:") {
		t.Errorf("a store that cannot be opened: %v", err)
	}
	change, err := s.prepare(`{ default: a, a: { driver: fake } }`)
	if err != nil {
		t.Fatal(err)
	}
	change.Abort()
	if got := s.statuses(); got != "a online 0, b online 0, memory online 0" || s.stores.Of(Default) != s.stores.Store("b") || s.stores.Store("a") != before {
		t.Errorf("after reloads that were refused: %s", got)
	}
	s.load(`{ default: a, a: { driver: fake } }`)
	if got := s.statuses(); got != "a online 0, memory online 0" {
		t.Errorf("stores: %s", got)
	}
	other, err := NewStores(s.program, clock.System(), slog.New(slog.DiscardHandler)).Prepare(t.Context(), nil, options(t, `port: 1`))
	if err != nil {
		t.Fatal(err)
	}
	other.Commit()
}

// The catalogue knows the logs of a store that is not configured any more; they are back with it.
func TestMissingStore(t *testing.T) {
	s := newServer(t)
	both := `{ default: a, a: { driver: fake }, b: { driver: far } }`
	s.load(both)
	u := newUser(t, s.stores.Store("b"), 7)
	if err := s.stores.Catalogue().Place(u.log, "b", "l"); err != nil {
		t.Fatal(err)
	}
	u.must(create)
	for _, step := range []struct{ block, missing string }{
		{`{ a: { driver: fake } }`, "map[b:1]"},
		{both, "map[]"},
	} {
		s.stores.Close(t.Context())
		s.boot()
		s.load(step.block)
		if got := fmt.Sprint(s.stores.Missing()); got != step.missing {
			t.Errorf("with %s, missing is %s, want %s", step.block, got, step.missing)
		}
	}
	if !s.logged(`msg="Logs are offline: their store is not configured" store=b logs=1`) {
		t.Errorf("it was not told; the log is\n%s", s.log.String())
	}
}

// Without its catalogue a server finds out from the stores what lies where, and forgets
// what was placed and never created.
func TestCatalogueIsMadeAnew(t *testing.T) {
	s := newServer(t)
	s.load(`{ a: { driver: fake } }`)
	u := newUser(t, s.stores.Store("a"), 7)
	u.must(create)
	if err := s.stores.Catalogue().Place(storage.LogID{9}, "a", ""); err != nil {
		t.Fatal(err)
	}
	s.stores.Close(t.Context())
	s.boot()
	s.load(`{ a: { driver: fake } }`)
	if got := s.stores.Catalogue().In("a"); len(got) != 1 || got[0] != u.log {
		t.Errorf("the catalogue has %v", got)
	}
}

// Everything is read again and again, at a limited rate.
func TestScrubber(t *testing.T) {
	s := openFake(t, newDisk(), Options{})
	if startScrubber(s, 0) != nil {
		t.Error("there is one at rate 0")
	}
	alarms := alarms{asked: make(chan time.Duration), rings: make(chan time.Time)}
	s.clock = alarms
	scrub := startScrubber(s, scrubSlice/2)
	defer scrub.stop()
	if wait := <-alarms.asked; wait != 2*time.Second {
		t.Errorf("it waits %v before a slice, at half a slice a second", wait)
	}
	alarms.rings <- time.Now()
	if wait := <-alarms.asked; wait != scrubPause {
		t.Errorf("it waits %v after a pass", wait)
	}
	if p := scrub.progress(); p.Passes != 1 || p.Bytes != 7 || p.Last.IsZero() {
		t.Errorf("progress is %+v", p)
	}
}

// alarms is a clock that tells how long somebody wants to wait, and rings when the test says.
type alarms struct {
	asked chan time.Duration
	rings chan time.Time
}

func (alarms) Now() time.Time { return time.Unix(1, 0) }

func (a alarms) After(d time.Duration) (<-chan time.Time, func()) {
	a.asked <- d
	return a.rings, func() {}
}
