package jetstream

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// account is an account that uses JetStream.
type account struct {
	js     *JetStream
	name   string
	limits atomic.Pointer[AccountLimits]
	calls  calls
	usage  usage

	// changing is held by whoever creates, updates or deletes streams, so that what was checked still holds.
	changing sync.Mutex

	mu      sync.RWMutex
	streams map[string]*stream
	offline map[string]*offline

	listeners listeners
	unobserve func() // ends what listeners are told
}

func newAccount(js *JetStream, name string, l *AccountLimits) *account {
	a := &account{js: js, name: name, streams: make(map[string]*stream), offline: make(map[string]*offline)}
	a.limits.Store(l)
	var err error
	if a.unobserve, err = js.Broker.ObserveInterest(name, a.listeners.changed); err != nil {
		js.Log.Error("Push consumers do not hear of those who listen", "account", name, "error", err)
		a.unobserve = func() {}
	}
	return a
}

// stream returns a stream, or says why there is none.
func (a *account) stream(name string) (*stream, error) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if s := a.streams[name]; s != nil {
		return s, nil
	}
	if o := a.offline[name]; o != nil {
		return nil, api.ErrStreamOfflineReason.With(o.reason)
	}
	if store, ok := a.js.Engine.Veiled(engine.Name{Kind: kind, Account: a.name, Stream: name}); ok {
		return nil, api.ErrStreamOfflineReason.With(notConfigured(store))
	}
	return nil, api.ErrStreamNotFound
}

// all returns the streams by name.
func (a *account) all() []*stream {
	a.mu.RLock()
	all := make([]*stream, 0, len(a.streams))
	for _, s := range a.streams {
		all = append(all, s)
	}
	a.mu.RUnlock()
	slices.SortFunc(all, func(s, t *stream) int { return strings.Compare(s.name, t.name) })
	return all
}

// configuration returns that of a stream, nil when there is none.
func (a *account) configuration(name string) *api.StreamConfig {
	s, err := a.stream(name)
	if err != nil {
		return nil
	}
	return s.configuration()
}

func (a *account) add(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams[s.name] = s
}

func (a *account) remove(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.streams, s.name)
}

// adopt serves a stream that was found in a store.
func (a *account) adopt(e *engine.Stream) error {
	if len(e.Config()) == 0 { // it was being restored when the server stopped
		e.Adopt(idle{})
		return e.Delete(a.js.running)
	}
	config, err := decodeConfig(e.Config())
	if err != nil {
		a.shelve(e, err)
		return err
	}
	s, err := a.frontOf(e, config)
	if err != nil {
		return err
	}
	found := e.State()
	if config.Sealed {
		e.Seal()
	}
	s.copying.resumed = true
	e.Adopt(s)
	a.add(s)
	if err := s.listen(); err != nil {
		return fmt.Errorf("listening for stream %q: %w", s.name, err)
	}
	s.consumers.serve()
	s.reschedule(found)
	return nil
}

// frontOf makes the front of a stream that was found in a store. The engine does not know of it yet.
func (a *account) frontOf(e *engine.Stream, config *api.StreamConfig) (*stream, error) {
	s, err := a.newStream(config)
	if err != nil {
		return nil, err
	}
	s.engine = e
	s.consumers.adopt()
	s.recount()
	return s, nil
}

// close ends the serving of the account's streams and returns what the engine keeps of them.
func (a *account) close() (held []*engine.Stream) {
	a.unobserve()
	for _, s := range a.all() {
		s.close()
		held = append(held, s.engine)
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	for _, o := range a.offline {
		if o.engine != nil {
			held = append(held, o.engine)
		}
	}
	return held
}
