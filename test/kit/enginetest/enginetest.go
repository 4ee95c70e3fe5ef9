package enginetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// Store is a store with its command log.
type Store struct {
	*store.Store
	log *commands
}

// OpenStore opens a store with settings in JSON. That of a benchmark keeps no command log.
func OpenStore(t testing.TB, driver storage.Driver, settings string, log *slog.Logger) *Store {
	t.Helper()
	r := &recorder{Driver: driver}
	if _, measured := t.(*testing.B); !measured {
		driver = r
	} else {
		r.partial.Store(true)
	}
	read, err := conformance.Settings(t, driver.Describe().Options, settings)
	if err != nil {
		t.Fatal(err)
	}
	opened, err := open(driver, read, log)
	if err != nil {
		t.Fatal(err)
	}
	return &Store{opened, &r.commands}
}

func open(driver storage.Driver, settings *option.Settings, log *slog.Logger) (*store.Store, error) {
	return store.Open(context.Background(), store.Options{
		Name: driver.Describe().Name, Driver: driver, Settings: settings, Host: new(conformance.Host), Log: log,
	})
}

// Shelf is the stores of a test by their names, as a server would have them, but without a catalogue.
type Shelf map[string]*Store

// Open implements engine.Stores.
func (s Shelf) Open(_ context.Context, name string) (engine.Session, error) {
	if s[name] == nil {
		return engine.Session{}, fmt.Errorf("there is no store %q", name)
	}
	session, opening := s[name].Session()
	return engine.Session{
		Store: session, Opening: opening, Description: s[name].Description(), BatchTime: s[name].BatchTime,
	}, nil
}

// Names implements engine.Stores.
func (s Shelf) Names() []string { return slices.Collect(maps.Keys(s)) }

// Place implements engine.Stores.
func (Shelf) Place(storage.LogID, string, string) error { return nil }

// Forget implements engine.Stores.
func (Shelf) Forget(storage.LogID) error { return nil }

// Where implements engine.Stores.
func (Shelf) Where(storage.LogID) string { return "" }

// Placed implements engine.Stores.
func (Shelf) Placed(func(storage.LogID, string, string)) {}

// Close closes all stores.
func (s Shelf) Close() (err error) {
	for _, each := range s {
		_, closing := each.Close(context.Background())
		err = errors.Join(err, closing)
	}
	return err
}

func (s Shelf) all() Shelf { return s }

// Stores are a Shelf, or what embeds one.
type Stores interface {
	engine.Stores
	all() Shelf
}

// replayed are second stores with the catalogue of the first.
type replayed struct {
	Shelf
	first engine.Stores
}

func (r replayed) Where(id storage.LogID) string { return r.first.Where(id) }

// add makes a store of a command log.
func (r replayed) add(name string, log *commands) error {
	var driver memory.Driver
	defaults := driver.Describe().Options.Read(option.NewNode("", option.Position{}, &option.Value{Kind: option.Map}, new(option.Report)))
	opened, err := open(driver, defaults, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	r.Shelf[name] = &Store{Store: opened}
	return log.replay(context.Background(), opened)
}

// ErrDiffers: the command log does not lead to the state of the engine that wrote it.
var ErrDiffers = errors.New("what was replayed is not what was lived through")

// Close closes an engine, replays the command logs of its stores into empty ones, and opens a second engine on those: it must have the same streams with
// the same digests. Nothing is compared if a store was damaged when its log began, or if a stream has stopped, which then knows more than was committed.
func Close(t testing.TB, e *engine.Engine, stores Stores) error {
	t.Helper()
	logs := make(map[string]*commands)
	for name, s := range stores.all() {
		logs[name] = s.log
	}
	streams := e.Streams()
	if err := e.Close(context.Background()); err != nil {
		return err
	}
	return verify(streams, stores, logs)
}

// verify holds the streams of an engine that was closed against the command logs of its stores.
func verify(lived []*engine.Stream, first engine.Stores, logs map[string]*commands) error {
	if slices.ContainsFunc(lived, stopped) {
		return nil
	}
	second := replayed{make(Shelf), first}
	for name, log := range logs {
		if log.partial.Load() {
			return second.Close()
		}
		if err := second.add(name, log); err != nil {
			return errors.Join(err, second.Close())
		}
	}
	return errors.Join(compare(lived, second), second.Close(), followAll(lived, logs))
}

func stopped(s *engine.Stream) bool { return !errors.Is(s.Refusing(), engine.ErrClosed) }

// fleeting tells whether a stream keeps messages for consumers that are in no log. The second engine rightly lets those go.
func fleeting(s *engine.Stream) bool {
	return s.Settings().Retention == engine.Interest && slices.ContainsFunc(s.Consumers(), func(c *engine.Consumer) bool { return c.Settings().Volatile })
}

func compare(lived []*engine.Stream, stores engine.Stores) error {
	ctx := context.Background()
	e, err := engine.Open(ctx, engine.Options{Stores: stores})
	if err != nil {
		return err
	}
	got, want := Digests(e.Streams()), Digests(lived)
	for _, s := range lived {
		if fleeting(s) {
			delete(got, s.Name())
			delete(want, s.Name())
		}
	}
	if !maps.Equal(got, want) {
		err = fmt.Errorf("%w: %v, want %v", ErrDiffers, got, want)
	}
	return errors.Join(err, e.Close(ctx))
}

// Digests are those of streams, by their names.
func Digests(streams []*engine.Stream) map[engine.Name]string {
	all := make(map[engine.Name]string)
	for _, s := range streams {
		all[s.Name()] = s.Digest()
	}
	return all
}
