package rollout

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// counted is a runtime and its only instance, whose verdicts the test sets.
type counted struct {
	Runtime
	Instance
	verdicts  atomic.Pointer[observe.Verdicts]
	unsampled atomic.Uint64 // failures that a comparison lacks
	alerts    atomic.Int32
}

func (*counted) Authorize(*Candidate, int) error                      { return nil }
func (c *counted) Open(context.Context, *Candidate) (Instance, error) { return c, nil }
func (*counted) Remove(string)                                        {}
func (*counted) Install()                                             {}
func (*counted) Close()                                               {}
func (*counted) IsOutdated() bool                                     { return false }
func (*counted) ModuleVersion() string                                { return "" }
func (c *counted) Verdicts() observe.Verdicts                         { return *c.verdicts.Load() }
func (*counted) BeginProbation(Instance)                              {}
func (*counted) EndProbation()                                        {}

func (c *counted) Compare(context.Context) (observe.Comparison, error) {
	sampled := c.Verdicts().Failed - c.unsampled.Load()
	return observe.Comparison{Replayed: sampled, Regressions: sampled, Broken: true}, nil
}

func (c *counted) countAlert(e *api.Event) {
	if e.Action == api.Failing {
		c.alerts.Add(1)
	}
}

func openStore(t *testing.T, name string) *store.Store { return openStoreOf(t, name, memory.Driver{}) }

func openStoreOf(t *testing.T, name string, driver storage.Driver) *store.Store {
	settings, err := conformance.Settings(t, driver.Describe().Options, "{}")
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	s, err := store.Open(t.Context(), store.Options{
		Name: name, Driver: driver, Settings: settings, Host: new(conformance.Host), Log: log,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = s.Close(context.Background()) })
	return s
}

func openAlone(t *testing.T, runtime *counted) *Manager {
	s, log := openStore(t, "s"), slog.New(slog.DiscardHandler)
	m, err := Open(t.Context(), Options{
		Server: "n1", Runtime: runtime, Log: log, Announce: runtime.countAlert,
		Stores:         func() []Store { return []Store{{Store: s}} },
		RollbackPolicy: func() RollbackPolicy { return RollbackPolicy{Window: time.Minute, Share: 0.25} },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	return m
}

func openWithTwoVersions(t *testing.T) (*Manager, *counted) {
	runtime := new(counted)
	runtime.verdicts.Store(new(observe.Verdicts))
	m := openAlone(t, runtime)
	deployDriver(t, m, "n", "good")
	deployDriver(t, m, "n", "bad")
	return m, runtime
}

func deployDriver(t *testing.T, m *Manager, name, driver string) *api.Result {
	t.Helper()
	version := func(*api.Version) (*api.Version, error) { return &api.Version{Kind: api.Driver, Driver: driver}, nil }
	result, err := m.Deploy(t.Context(), Request{Name: name}, Deployment{Version: version})
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestFailureThatIsSampledLateRaisesAnAlertOnlyAfterAWait(t *testing.T) {
	t.Parallel()
	for delay, alerts := range map[time.Duration]int32{time.Second: 0, 10 * time.Second: 1} {
		synctest.Test(t, func(t *testing.T) {
			m, runtime := openWithTwoVersions(t)
			runtime.unsampled.Store(1)
			runtime.verdicts.Store(&observe.Verdicts{Failed: minFailures, Unchanged: 1})
			time.Sleep(delay)
			runtime.unsampled.Store(0)
			time.Sleep(time.Second)
			latest := m.Records()[0].latest()
			if got := runtime.alerts.Load(); got != alerts || latest.Action != api.AutoRollback {
				t.Errorf("after %v there are %d alerts, and the latest change is %+v", delay, got, latest)
			}
		})
	}
}

func TestOnlyAFreshVersionWithManyFailuresIsRolledBack(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		counts     []observe.Verdicts // one every ten seconds
		rolledBack bool
	}{
		"a large share":      {[]observe.Verdicts{{Failed: 10, Unchanged: 30}}, true},
		"a small share":      {[]observe.Verdicts{{Failed: 10, Unchanged: 31}}, false},
		"few failures":       {[]observe.Verdicts{{Failed: 9, Unchanged: 1}}, false},
		"no success":         {[]observe.Verdicts{{Failed: 3}}, true},
		"two messages":       {[]observe.Verdicts{{Failed: 2}}, false},
		"rejections":         {[]observe.Verdicts{{Rejected: 100}}, false},
		"after a good start": {[]observe.Verdicts{{Unchanged: 1e6}, {Unchanged: 1e6, Failed: 10}}, true},
		"after the window":   {append(make([]observe.Verdicts, 7), observe.Verdicts{Failed: 100}), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m, runtime := openWithTwoVersions(t)
				for i := range test.counts {
					runtime.verdicts.Store(&test.counts[i])
					time.Sleep(10 * time.Second)
				}
				if latest := m.Records()[0].latest(); (latest.Action == api.AutoRollback) != test.rolledBack {
					t.Errorf("the latest change is %+v", latest)
				}
			})
		})
	}
}

func TestHistoryAndRemovalsAreBounded(t *testing.T) {
	t.Parallel()
	runtime := new(counted)
	runtime.verdicts.Store(new(observe.Verdicts))
	m := openAlone(t, runtime)
	for i := range 2 * maxHistory {
		name := string(rune('A' + i))
		deployDriver(t, m, "0", name)
		deployDriver(t, m, name, name)
		if _, err := m.Remove(t.Context(), Request{Name: name}); err != nil {
			t.Fatal(err)
		}
	}
	stored, err := m.store.records(t.Context())
	if err != nil || len(stored) != 1+keptRemovals {
		t.Fatalf("%d records are stored, %v", len(stored), err)
	}
	if r := stored[0]; len(r.History) != maxHistory || r.Current().Number != 2*maxHistory {
		t.Errorf("the record has %d changes, and version %d", len(r.History), r.Current().Number)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add([]byte(`{"name":"n","history":[{"action":"deploy","deployed":{"version":2,"replaces":1,"digest":"x"}}]}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		c, err := decodeCommitted(value)
		if err != nil {
			return
		}
		if v, err := c.rollbackTarget(0); err == nil && c.Version(v.Number) == nil {
			t.Errorf("version %d is not in the history", v.Number)
		}
		if again, err := decodeCommitted(encode(c)); err != nil || again.Key() != c.Key() {
			t.Errorf("the record does not survive encoding: %v", err)
		}
	})
}
