package moduletest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

var stateOption = option.Text("state").Default(string(Off))

// lamp shows the state that its option names. It has one of the faults that the suite must find, or none.
type lamp struct {
	fault string
	shown atomic.Value // State
	ended <-chan struct{}
}

func (l *lamp) module() module.Module {
	return module.Module{Name: "lamp", Options: option.NewTable(stateOption), New: l.components}
}

func (l *lamp) components(h *module.Host) []module.Component {
	configured := func(o *config.Options) State { return State(stateOption.Get(h.Settings(o))) }
	if l.fault == "goroutine in New" {
		go func() { <-h.Context.Done() }()
	}
	listened := false
	return []module.Component{{
		Enabled: func(o *config.Options) bool { return configured(o) != Off },
		Start: func(_ context.Context, o *config.Options) error {
			if l.fault == "goroutine after Stop" {
				go func() { <-l.ended }()
			}
			l.shown.Store(configured(o))
			return nil
		},
		Listen: func(*config.Options) error {
			listened = true
			if l.fault == "Listen fails" {
				return errors.New("port in use")
			}
			return nil
		},
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			apply := func() { l.shown.Store(configured(next)) }
			if l.fault == "change in Prepare" {
				apply()
			}
			return module.OnCommit(apply), nil
		},
		Stop: func(context.Context) {
			if listened || l.fault != "Stop needs Listen" {
				l.shown.Store(Off)
			}
		},
	}}
}

func (l *lamp) setup() Setup {
	l.shown.Store(Off)
	return Setup{
		Enabled: "modules { lamp { state: enabled } }", Changed: "modules { lamp { state: changed } }",
		Disabled: "modules { lamp {} }",
		Observe:  func(*program.Server) State { return l.shown.Load().(State) },
	}
}

// recorder keeps a check's failure.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) { r.Fatal(fmt.Sprintf(format, args...)) }

func (r *recorder) Fatal(args ...any) {
	r.failure = fmt.Sprint(args...)
	runtime.Goexit()
}

func TestFaultsAreFound(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		fault string
		check func(*trial)
		want  string
	}{
		{"goroutine in New", newAcquiresNothing, "before the start, a goroutine runs"},
		{"goroutine after Stop", startAndStop, "after the shutdown, a goroutine runs"},
		{"change in Prepare", reload, `after a refused reload, the module is "changed"`},
		{"Stop needs Listen", failedStart, `after the shutdown, the module is "enabled"`},
		{"shared state", twoServers, "after the other server's reload"},
	} {
		t.Run(test.fault, func(t *testing.T) {
			t.Parallel()
			l, r := &lamp{fault: test.fault, ended: t.Context().Done()}, &recorder{TB: t}
			var done sync.WaitGroup
			done.Go(func() {
				// No timeout: each fault shows at once, before the check has anything to wait for.
				test.check(&trial{TB: r, modules: []module.Module{l.module()}, setup: l.setup})
			})
			done.Wait()
			if !strings.Contains(r.failure, test.want) {
				t.Errorf("failure %q, want %q", r.failure, test.want)
			}
		})
	}
}

func TestReloadReportsAComponentThatFailsToStartAndTriesAgain(t *testing.T) {
	t.Parallel()
	l := &lamp{fault: "Listen fails"}
	setup := l.setup()
	s, err := program.New(program.Options{Config: setup.Disabled, Modules: []module.Module{l.module()}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Shutdown()
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	err = s.ReloadConfig(setup.Enabled)
	if err == nil || !strings.Contains(err.Error(), "has not started: port in use") || setup.Observe(s) != Off {
		t.Fatalf("error %v, state %s", err, setup.Observe(s))
	}
	l.fault = ""
	if err := s.ReloadConfig(setup.Enabled); err != nil || setup.Observe(s) != Enabled {
		t.Errorf("error %v, state %s", err, setup.Observe(s))
	}
}
