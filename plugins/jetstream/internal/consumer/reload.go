package consumer

import (
	"bytes"
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// After an outage, the engine loads its consumers from the store again. A creation, an update or a deletion that has
// failed may have been applied, and a database that has failed over may lack confirmed ones.

// ExpectReload notes that the stream has stopped. From then on, each change first reloads its consumer, because it may
// come before [Set.Reload] gets there.
func (s *Set) ExpectReload() { s.hasStopped.Store(true) }

// Reload makes the set serve the consumers that the engine has loaded, and lets them deliver again.
func (s *Set) Reload(ctx context.Context) {
	names := make(map[string]bool)
	for _, c := range s.All() {
		names[c.name] = true
		c.post(func() {
			if f := c.activeForwarder(); f != nil { // the engine may lack the acknowledgements of stored copies
				f.restart()
			}
		})
		c.wake(time.Time{}) // its last fetch may have failed
	}
	for _, e := range s.stream.Engine().Consumers() {
		names[e.Name()] = true
	}
	for name := range names {
		unlock := s.lockName(name)
		err := s.reloadNamed(ctx, name)
		unlock()
		if err != nil && ctx.Err() == nil {
			s.env.Log.Error("Failed to reload a consumer after an outage", "consumer", name, "error", err)
		}
	}
}

// reloadNamed requires the lock of the name.
func (s *Set) reloadNamed(ctx context.Context, name string) error {
	s.mu.RLock()
	c, hasEnded := s.byName[name], s.closed || s.resigned
	_, isOffline := s.offline[name]
	s.mu.RUnlock()
	loaded := s.stream.Engine().Consumer(name)
	switch {
	case hasEnded, isOffline, s.stream.Engine().Stopped():
		return nil
	case c != nil && c.engine.DeletionFailed():
		// Its client has meant it to end, and may rely on that, as an MQTT device with a clean session does.
		return c.delete(ctx)
	case c != nil && c.engine == loaded:
		return c.reloadConfig()
	case c != nil:
		c.stop(true)
	}
	if loaded == nil {
		return nil
	}
	err := s.Recover(loaded)
	s.Start()
	return err
}

// reloadConfig applies the configuration that the engine has, if that is another one.
func (c *Consumer) reloadConfig() error {
	stored, err := decodeStoredConfig(c.engine.Config())
	old := c.Config()
	if err != nil || bytes.Equal(wire.MustMarshal(&stored.Config), wire.MustMarshal(old)) {
		return err
	}
	c.call(func() { c.followUpdate(old, &stored.Config, stored.Author, nil) })
	c.set.reindex(c, old)
	return nil
}
