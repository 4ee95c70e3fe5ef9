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

// Suite says what a driver is and how it is configured.
type Suite struct {
	Driver storage.Driver
	// Settings returns valid settings, written as a JSON object, of a store that is fresh and empty: each
	// call those of another one. What it makes is removed by t.Cleanup.
	Settings func(t testing.TB) string
	// Invalid are settings that must be refused, by what is wrong with them.
	Invalid map[string]string
	// Class is what stores opened with these settings have to state.
	Class storage.Class
	// Histories is how many random histories the model check plays, and Steps how long they are on
	// average; 30 of 30 when zero, and a fraction of them with -short or the race detector, which learns little from
	// them. The flags -rapid.checks and -rapid.steps overrule both.
	Histories, Steps int
	// Slow says that the kit takes minutes with the race detector. It then makes only the checks of what happens at the same time; a run
	// without the detector makes all.
	Slow bool
	// Workers is how many checks run at a time, each on its own store; one when zero. More shorten the run of a driver
	// that waits for a disk or a server. Settings, Damage and Break must then be safe for concurrent use.
	Workers int

	// Layer says that what the driver opens is not a store of its own, but a session of one that others write into
	// as well. It then tells of itself what a session knows: of a state only its own position, which
	// a restart does not leave it; and it makes the sums of records and documents, right or wrong as they may be given.
	Layer bool
	// Unlabelled says that the labels of logs are not kept, as they would tell what is sealed.
	Unlabelled bool

	// Damage, unless nil, changes a byte of a stored record. The store is closed
	// meanwhile. The kit then expects damage to be told, and no more than that record's.
	Damage func(t testing.TB, settings string, log storage.LogID, seq uint64)
	// Break, unless nil, makes whatever an open store writes fail until mend is called, as a
	// full disk does.
	Break func(t testing.TB, settings string) (mend func())
}

// kit is one check of a suite while it runs.
type kit struct {
	testing.TB
	Suite
}

// check is a part of the kit. It needs no subtests, so that the kit's own tests
// can watch it fail.
type check struct {
	name string
	run  func(*kit)
}

// Run runs the kit.
func Run(t *testing.T, s Suite) {
	list := checks()
	if raceDetector && s.Slow {
		list = slices.Concat(orderChecks, crowdChecks, endChecks)
	}
	var running sync.WaitGroup
	workers := make(chan struct{}, max(s.Workers, 1))
	for _, c := range list {
		run := func() { t.Run(c.name, func(t *testing.T) { c.run(&kit{t, s}) }) }
		if s.Workers <= 1 || c.name == leakCheck {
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
		list = append(list, check{"operations/" + c.name, c.plays})
	}
	return slices.Concat(list, orderChecks, readChecks, epochChecks, integrityChecks, limitChecks, crowdChecks, endChecks,
		[]check{{"random histories", (*kit).histories}})
}

// open opens a fresh store, which is closed when the check ends.
func (k *kit) open() *session {
	k.Helper()
	s, _ := k.openFresh(k.TB)
	return s
}

// openFresh is open, with the text of the settings, for a check that fails by t.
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
			// The check has ended, and what it wanted to know of closing it has seen.
			_, _ = s.store.Close(context.Background())
		}
	})
	return s
}

func (k *kit) opensEmpty() {
	s := k.open()
	if s.opening.Previous != (storage.State{}) {
		k.Errorf("a fresh store tells of %+v before", s.opening.Previous)
	}
	s.verify()
	var frame storage.Frame
	if err := s.store.Read(context.Background(), &storage.Query{Log: logA}, &frame); !errors.Is(err, storage.ErrNoLog) {
		k.Errorf("reading a log that is not there: %v, want: %v", err, storage.ErrNoLog)
	}
	s.restart()
	s.verify()
}
