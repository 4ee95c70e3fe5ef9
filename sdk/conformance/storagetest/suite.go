package storagetest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// Suite describes a driver and how to configure it.
type Suite struct {
	Driver storage.Driver
	// Settings returns valid settings, as a JSON object, for a new empty store on each call. It uses t.Cleanup to
	// remove what it creates.
	Settings func(t testing.TB) string
	// Invalid maps a description of an error to settings that the driver must refuse.
	Invalid map[string]string
	// Class is the durability class that stores with these settings must report.
	Class storage.Class
	// Histories is the number of random operation sequences in the model check, and Steps is their average length. Both
	// default to 30. Only a fraction of the sequences run with -short, or with the race detector, which gains little
	// from them. The flags -rapid.checks and -rapid.steps override both, and -rapid.seed the fixed seed.
	Histories, Steps int
	// Slow means that the kit takes minutes with the race detector. A race run then includes only the checks of
	// ordering, concurrency and shutdown. Other runs include all checks.
	Slow bool
	// Workers is how many checks run at a time, each on its own store; one when zero. More shorten the run of a driver
	// that waits for a disk or a server. Settings, Damage and Break must then be safe for concurrent use.
	Workers int

	// Layer means that the driver opens a session of a shared store, not a store of its own. A session's State holds
	// only its own epoch and batch number, which a restart resets. It also computes the checksums of records and
	// documents itself, and ignores the submitted ones.
	Layer bool
	// Unlabelled means that the store does not keep the labels of logs, because they would reveal encrypted
	// information.
	Unlabelled bool

	// Damage, unless nil, changes a byte of a stored record while the store is closed. The kit then expects damage to
	// be reported for that record and no other.
	Damage func(t testing.TB, settings string, log storage.LogID, seq uint64)
	// Break, unless nil, makes all writes of an open store fail, as on a full disk, until mend is called.
	Break func(t testing.TB, settings string) (mend func())
	// Kill, unless nil, ends the processes or instances of all open stores as kill -9 does. Reopen starts another.
	Kill func()
	// NotTested, unless nil, is told of each check that is skipped.
	NotTested func(check, reason string)
}

// kit is one check of a suite while it runs.
type kit struct {
	testing.TB
	Suite
}

// check is one test of the kit. It uses no subtests, so that the kit's own tests can observe its failure.
type check struct {
	name string
	run  func(*kit)
}

// Run runs the kit.
func Run(t *testing.T, s Suite) {
	list := checks()
	if raceDetector && s.Slow {
		list = slices.Concat(orderChecks, concurrencyChecks, shutdownChecks)
	}
	var running sync.WaitGroup
	workers := make(chan struct{}, max(s.Workers, 1))
	for _, c := range list {
		run := func() { t.Run(c.name, func(t *testing.T) { c.run(&kit{t, s}) }) }
		if s.Workers <= 1 || c.name == leakCheck || c.name == killCheck {
			running.Wait()
			run()
			continue
		}
		workers <- struct{}{}
		running.Go(func() {
			defer func() { <-workers }()
			run()
		})
	}
	running.Wait()
}

func checks() []check {
	list := []check{
		{"describes itself", (*kit).describes},
		{"refuses wrong settings", (*kit).refusesSettings},
		{"opens empty", (*kit).opensEmpty},
	}
	for _, c := range scripts {
		list = append(list, check{"operations/" + c.name, c.run})
	}
	return slices.Concat(list, orderChecks, readChecks, epochChecks, integrityChecks,
		limitChecks, concurrencyChecks, shutdownChecks,
		[]check{{killCheck, (*kit).survivesKill}, {"random histories", (*kit).histories}})
}

// skip ends a check that does not apply or cannot run.
func (k *kit) skip(reason string) {
	k.Helper()
	if k.NotTested != nil {
		k.NotTested(k.Name(), reason)
	}
	k.Skip(reason)
}

// open opens a fresh store, which is closed when the check ends.
func (k *kit) open() *session {
	k.Helper()
	s, _ := k.openFresh(k.TB)
	return s
}

// openFresh is like open, but reports the session's failures to t, and also returns the text of the settings.
func (k *kit) openFresh(t rapid.TB) (*session, string) {
	k.Helper()
	text := k.Settings(k.TB)
	settings, err := conformance.Settings(k.TB, k.Driver.Describe().Options, text)
	if err != nil {
		k.Fatalf("settings: %v", err)
	}
	s := k.openSettings(t, settings)
	if s.opening.Class != k.Class {
		k.Errorf("opened with class %v, want %v", s.opening.Class, k.Class)
	}
	return s, text
}

func (k *kit) openSettings(t rapid.TB, settings *option.Settings) *session {
	k.Helper()
	s := open(t, &k.Suite, settings)
	k.Cleanup(func() {
		if s.store != nil {
			// Ignore the result: a check that tests Close has called it already.
			_, _ = s.store.Close(context.Background())
		}
	})
	return s
}

func (k *kit) opensEmpty() {
	s := k.open()
	if s.opening.Previous != (storage.State{}) {
		k.Errorf("a fresh store reports the previous state %+v", s.opening.Previous)
	}
	s.verify()
	var frame storage.Frame
	if err := s.store.Read(context.Background(), &storage.Query{Log: logA}, &frame); !errors.Is(err, storage.ErrNoLog) {
		k.Errorf("reading a log that does not exist: %v, want: %v", err, storage.ErrNoLog)
	}
	s.restart()
	s.verify()
}
