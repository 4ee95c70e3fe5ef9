package moduletest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
)

const (
	// timeout is how long an expected state may take to appear.
	timeout      = time.Minute
	pollInterval = 10 * time.Millisecond
)

var errRefused = errors.New("refused by moduletest")

// trial is one run of one check.
type trial struct {
	testing.TB
	modules []module.Module
	setup   func() Setup
	timeout time.Duration
}

// step is a point of the life cycle at which another module fails.
type step string

const (
	firstStart  step = "the first Start"
	lastStart   step = "the last Start"
	lastListen  step = "the last Listen"
	lastPrepare step = "the last Prepare"
)

// server has the modules under test, and one that fails on demand. Only the test's goroutine uses it.
type server struct {
	*program.Server
	t      *trial
	setup  Setup
	label  string // of its goroutines; unique
	failAt step
}

func (t *trial) newServer(setup Setup) *server {
	t.Helper()
	if setup.Observe == nil {
		t.Fatal("the setup needs Observe")
	}
	s := &server{t: t, setup: setup, label: rand.Text()}
	modules := append(slices.Clip(t.modules), module.Module{Name: "moduletest", New: s.failingComponents})
	err := s.traced(func() (err error) {
		s.Server, err = program.New(program.Options{Config: setup.Enabled, Modules: modules})
		return err
	})
	if err != nil {
		t.Fatalf("the configuration is refused: %v", err)
	}
	t.Cleanup(s.Shutdown)
	return s
}

func (s *server) failingComponents(*module.Host) []module.Component {
	at := func(now step) error {
		if s.failAt == now {
			return errRefused
		}
		return nil
	}
	return []module.Component{{
		Stage: module.BeforeStores,
		Start: func(context.Context, *config.Options) error { return at(firstStart) },
	}, {
		Stage:  module.AfterServices,
		Start:  func(context.Context, *config.Options) error { return at(lastStart) },
		Listen: func(*config.Options) error { return at(lastListen) },
		Prepare: func(context.Context, *config.Options, *config.Options) (config.Change, error) {
			return nil, at(lastPrepare)
		},
	}}
}

func (t *trial) start(setup Setup) *server {
	t.Helper()
	s := t.newServer(setup)
	if err := s.traced(s.Start); err != nil {
		t.Fatalf("the start has failed: %v", err)
	}
	s.expect(Enabled, "after the start")
	return s
}

// reload applies a configuration twice. The first time, another module refuses it after all others have prepared it.
func (s *server) reload(text string, before, after State) {
	s.t.Helper()
	apply := func() error { return s.ReloadConfig(text) }
	s.failAt = lastPrepare
	if err := s.traced(apply); !errors.Is(err, errRefused) {
		s.t.Fatalf("a reload to %q that only another module refuses has returned: %v", after, err)
	}
	s.expect(before, "after a refused reload")
	s.failAt = ""
	if err := s.traced(apply); err != nil {
		s.t.Fatalf("the reload to %q has failed: %v", after, err)
	}
	s.expect(after, "after a reload")
}

func (s *server) stop() {
	s.t.Helper()
	pprof.Do(context.Background(), s.labels(), func(context.Context) { s.Shutdown() })
	s.expect(Off, "after the shutdown")
	s.expectNoGoroutines("after the shutdown")
}

func (s *server) expect(want State, when string) {
	s.t.Helper()
	s.await(func() error {
		if got := s.setup.Observe(s.Server); got != want {
			return fmt.Errorf("%s, the module is %q and not %q", when, got, want)
		}
		return nil
	})
}

func (s *server) await(check func() error) {
	s.t.Helper()
	deadline := time.Now().Add(s.t.timeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			s.t.Fatal(err)
		}
		time.Sleep(pollInterval)
	}
}

func (s *server) labels() pprof.LabelSet { return pprof.Labels("moduletest", s.label) }

// traced runs do with a label that the goroutines which it starts inherit.
func (s *server) traced(do func() error) (err error) {
	pprof.Do(context.Background(), s.labels(), func(context.Context) { err = do() })
	return err
}

func (s *server) expectNoGoroutines(when string) {
	s.t.Helper()
	s.await(func() error {
		var profile strings.Builder
		if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
			return err
		}
		for stack := range strings.SplitSeq(profile.String(), "\n\n") {
			if strings.Contains(stack, `"`+s.label+`"`) {
				return fmt.Errorf("%s, a goroutine runs:\n%s", when, stack)
			}
		}
		return nil
	})
}
