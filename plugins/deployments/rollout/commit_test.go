package rollout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// pausable is a driver whose store applies batches during a pause, but confirms them only afterwards.
type pausable struct {
	memory.Driver
	mu     sync.Mutex
	paused bool
	held   []func()
}

type pausableStore struct {
	storage.Store
	driver *pausable
}

func (d *pausable) Open(ctx context.Context, s *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	opened, opening, err := d.Driver.Open(ctx, s, h)
	return pausableStore{opened, d}, opening, err
}

func (d *pausable) setPaused(paused bool) {
	d.mu.Lock()
	d.paused = paused
	held := d.held
	d.held = nil
	d.mu.Unlock()
	for _, confirm := range held {
		confirm()
	}
}

func (s pausableStore) Submit(batch *storage.Batch, done func(error)) error {
	return s.Store.Submit(batch, func(err error) {
		s.driver.mu.Lock()
		paused := s.driver.paused
		if paused {
			s.driver.held = append(s.driver.held, func() { done(err) })
		}
		s.driver.mu.Unlock()
		if !paused {
			done(err)
		}
	})
}

// running describes the versions that a manager runs.
func running(m *Manager) (versions string) {
	for _, r := range m.Records() {
		if v := r.Current(); v != nil {
			versions += fmt.Sprintf("%s=%s ", r.Name, v.Driver)
		}
	}
	return versions
}

func TestChangeThatTheStoreConfirmsTooLateDoesNotReturnAtARestart(t *testing.T) {
	t.Parallel()
	deploy := func(name string) func(*Manager) (*api.Result, error) {
		version := func(*api.Version) (*api.Version, error) { return &api.Version{Kind: api.Driver, Driver: "c"}, nil }
		return func(m *Manager) (*api.Result, error) {
			return m.Deploy(m.ctx, Request{Name: name}, Deployment{Version: version})
		}
	}
	for name, change := range map[string]func(*Manager) (*api.Result, error){
		"first deployment": deploy("new"),
		"upgrade":          deploy("n"),
		"rollback":         func(m *Manager) (*api.Result, error) { return m.Rollback(m.ctx, Request{Name: "n"}, 0) },
		"removal":          func(m *Manager) (*api.Result, error) { return m.Remove(m.ctx, Request{Name: "n"}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			driver, runtime := new(pausable), new(counted)
			s := openStoreOf(t, "s", driver)
			start := func() *Manager {
				m, err := Open(t.Context(), Options{
					Server: "n1", Runtime: runtime, Log: slog.New(slog.DiscardHandler), Announce: runtime.countAlert,
					Stores:         func() []Store { return []Store{{Store: s}} },
					RollbackPolicy: func() RollbackPolicy { return RollbackPolicy{} },
				})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(m.Close)
				return m
			}
			m := start()
			deployDriver(t, m, "n", "a")
			deployDriver(t, m, "n", "b")
			synctest.Wait()

			driver.setPaused(true)
			_, err := change(m)
			if failure, ok := errors.AsType[*api.Error](err); !ok || failure.Code != api.Unknown {
				t.Errorf("%s: the outcome is not reported as unknown: %v", name, err)
			}
			synctest.Wait()
			if _, err := m.Remove(t.Context(), Request{Name: "n"}); err == nil {
				t.Errorf("%s: another change succeeds during the pause", name)
			}
			driver.setPaused(false)
			time.Sleep(time.Minute)

			before := running(m)
			m.Close()
			m = start()
			if after := running(m); before != "n=b " || after != before {
				t.Errorf("%s: %q runs before the restart, and %q after it", name, before, after)
			}
			if _, err := change(m); err != nil {
				t.Errorf("%s: it cannot be repeated: %v", name, err)
			}
		})
	}
}
