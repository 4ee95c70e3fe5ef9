package consumer

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Changes of different consumers run concurrently, so that they share the stream's commits.

// nameLocks serializes the changes of each consumer. The zero value is ready and safe for concurrent use.
type nameLocks struct {
	mu     sync.Mutex
	byName map[string]*nameLock
}

type nameLock struct {
	wait.Mutex
	users int // goroutines that hold it or wait for it; guarded by nameLocks.mu
}

func (n *nameLocks) lock(name string) (unlock func()) {
	n.mu.Lock()
	if n.byName == nil {
		n.byName = make(map[string]*nameLock)
	}
	l := n.byName[name]
	if l == nil {
		l = new(nameLock)
		n.byName[name] = l
	}
	l.users++
	n.mu.Unlock()
	l.Lock()
	return func() {
		l.Unlock()
		n.mu.Lock()
		defer n.mu.Unlock()
		l.users--
		if l.users == 0 {
			delete(n.byName, name)
		}
	}
}

// lockName begins a change of the consumer with a name, which need not exist. The lock is held until the change is
// committed, so the next holder sees only committed state.
func (s *Set) lockName(name string) (unlock func()) {
	s.changeMu.RLock()
	unlockName := s.names.lock(name)
	return func() {
		if s.changed != nil {
			s.changed(name)
		}
		unlockName()
		s.changeMu.RUnlock()
	}
}

// change runs apply with a consumer's name locked. If apply has committed nothing, its result holds only if this server
// still leads the stream. That is confirmed without the lock, so that requests for the same name share a confirmation.
func (s *Set) change(ctx context.Context, name string, apply func() (committed bool, err error)) error {
	unlock := s.lockName(name)
	var committed bool
	var err error
	if s.hasStopped.Load() {
		err = s.reloadNamed(ctx, name)
	}
	if err == nil {
		committed, err = apply()
	}
	unlock()
	if !committed {
		if err := s.stream.Engine().ConfirmLeadership(ctx); err != nil {
			return err
		}
	}
	return err
}

// claims holds the configurations that have passed the checks which span consumers, and are not in the index yet. It is
// safe for concurrent use.
type claims struct {
	mu       sync.Mutex
	released sync.Cond
	configs  configSet
}

type configSet map[*api.ConsumerConfig]struct{}

// claim reserves room for a configuration, until release is called after it has entered the index or has failed to.
// check tests it against the index and some other configurations. A request that conflicts only with other claims waits
// for their outcome, so none is refused because of a consumer that then does not come to exist.
func (c *claims) claim(config *api.ConsumerConfig, check func(others configSet) error) (release func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.configs == nil {
		c.configs = make(configSet)
		c.released.L = &c.mu
	}
	for check(c.configs) != nil {
		if err := check(nil); err != nil {
			return nil, err
		}
		if len(c.configs) > 0 { // otherwise a deletion has made room just now
			c.released.Wait()
		}
	}
	c.configs[config] = struct{}{}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.configs, config)
		c.released.Broadcast()
	}, nil
}
