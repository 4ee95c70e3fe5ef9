package jetstream

import (
	"context"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// offlineConsumer is a consumer that was found with its stream and cannot be served. It is kept as it is.
type offlineConsumer struct {
	engine *engine.Consumer
	reason string
}

// shelve notes that a consumer cannot be served.
func (s *consumers) shelve(e *engine.Consumer, reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.offline == nil {
		s.offline = make(map[string]offlineConsumer)
	}
	s.offline[e.Name()] = offlineConsumer{e, reason.Error()}
}

// offlineReasons tells why consumers cannot be served, by name.
func (s *consumers) offlineReasons() map[string]string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.offline) == 0 {
		return nil
	}
	reasons := make(map[string]string, len(s.offline))
	for name, o := range s.offline {
		reasons[name] = o.reason
	}
	return reasons
}

// discard deletes a consumer that cannot be served, and reports whether there was one of that name.
func (s *consumers) discard(ctx context.Context, name string) (bool, error) {
	s.changing.Lock()
	defer s.changing.Unlock()
	s.mu.RLock()
	o, ok := s.offline[name]
	s.mu.RUnlock()
	if !ok {
		return false, nil
	}
	if err := o.engine.Delete(ctx); err != nil {
		return true, clientError(err, api.ErrConsumerStoreFailed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.offline, name)
	return true, nil
}
