package moody

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// The files in the folder of a store. Files are what a test shares with a driver in every runtime.
const (
	journalFile = "journal" // all that has changed the store, as frames
	lockFile    = "lock"    // it is open
	brokenFile  = "broken"  // see Break
	damageFile  = "damage"  // see Damage
)

// Storage is the memory driver with a journal in a folder, so that it has something to lose. It ends every other page early, and
// fails as [Break] and [Damage] say.
type Storage struct{}

var (
	dirOption    = option.Text("dir").Required().Doc("Folder of the store.")
	storageTable = option.NewTable(dirOption)
)

// Describe implements storage.Driver.
func (Storage) Describe() storage.Description {
	return storage.Description{
		Name: "moody", Summary: "fails when it is told to", Options: storageTable,
		Capabilities: storage.Persistent | storage.Exclusive, Limits: memory.Driver{}.Describe().Limits,
	}
}

// Open implements storage.Driver.
func (d Storage) Open(ctx context.Context, settings *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	s := &store{dir: dirOption.Get(settings)}
	err := os.Mkdir(s.path(lockFile), 0o700)
	if errors.Is(err, fs.ErrExist) {
		err = storage.ErrLocked
	}
	if err == nil {
		s.Store, _, err = memory.Driver{}.Open(ctx, noSettings(), h)
	}
	if err != nil {
		return nil, storage.Opening{}, err
	}
	opening, err := s.load(ctx)
	if err != nil {
		_, _ = s.Close(ctx) // what kept it from opening says more
		return nil, opening, err
	}
	return storage.NewSerial(s, opening, d.Describe().Limits, 16<<20), opening, nil
}

// noSettings are those of the memory driver when nothing is said.
func noSettings() *option.Settings {
	return memory.Driver{}.Describe().Options.Read(option.NewNode("", option.Position{}, &option.Value{Kind: option.Map}, new(option.Report)))
}

// store is a storage.Applier.
type store struct {
	storage.Store // in memory
	dir           string
	journal       *os.File
	damage        atomic.Pointer[storage.Damage] // of one record; nil for none
	pages         atomic.Uint64
}

func (s *store) path(name string) string { return filepath.Join(s.dir, name) }

// load takes up what is in the folder, and begins an epoch.
func (s *store) load(ctx context.Context) (_ storage.Opening, err error) {
	if s.journal, err = os.OpenFile(s.path(journalFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600); err == nil {
		err = errors.Join(s.replay(ctx), s.readDamage())
	}
	if err != nil {
		return storage.Opening{}, err
	}
	return s.Reopen(ctx)
}

func (s *store) replay(ctx context.Context) error {
	rest, err := os.ReadFile(s.path(journalFile))
	size := len(rest)
	for err == nil && len(rest) > 0 {
		h, broken := frame.ReadHeader(rest)
		if broken != nil || int(h.Size) > len(rest) { // a kill has cut the last write off
			return os.Truncate(s.path(journalFile), int64(size-len(rest)))
		}
		err = s.redo(ctx, rest[:h.Size])
		rest = rest[h.Size:]
	}
	return err
}

// redo does again what an entry of the journal says.
func (s *store) redo(ctx context.Context, entry []byte) error {
	var q frame.Question
	if err := frame.ReadQuestion(entry, &q); err != nil {
		return err
	}
	if q.Call == frame.Apply {
		return s.remember(&q.Batches[0])
	}
	_, err := s.Store.Reopen(ctx)
	return err
}

func (s *store) note(q *frame.Question) error {
	_, err := s.journal.Write(frame.AppendQuestion(nil, q))
	return err
}

// remember gives a batch to the memory driver, which does it at once.
func (s *store) remember(b *storage.Batch) (outcome error) {
	if err := s.Submit(b, func(err error) { outcome = err }); err != nil {
		return err
	}
	return outcome
}

func (s *store) Apply(_ context.Context, batches []*storage.Batch) (int, error) {
	if err := s.broken(); err != nil {
		return 0, err
	}
	for i, b := range batches {
		err := s.remember(b)
		if err == nil {
			err = errors.Join(s.note(&frame.Question{Call: frame.Apply, Batches: []storage.Batch{*b}}), s.heal(b))
		}
		if err != nil {
			return i, err
		}
	}
	return len(batches), nil
}

func (s *store) Reopen(ctx context.Context) (storage.Opening, error) {
	if err := s.note(&frame.Question{Call: frame.Reopen}); err != nil {
		return storage.Opening{}, err
	}
	opening, err := s.Store.Reopen(ctx)
	opening.Class, opening.Unwritable = storage.SurvivesProcess, s.broken()
	return opening, err
}

func (s *store) Close(ctx context.Context) (storage.State, error) {
	state, err := s.Store.Close(ctx)
	return state, errors.Join(err, s.journal.Close(), os.Remove(s.path(lockFile)))
}
