package jetstream

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// consumers are those of one stream.
type consumers struct {
	stream *stream

	// changing is held by whoever creates, updates or deletes one.
	changing sync.Mutex

	mu      sync.RWMutex // guards what follows
	byName  map[string]*consumer
	byTag   map[uint32]*consumer       // by the number in the tags of its subscriptions
	last    uint32                     // number given
	offline map[string]offlineConsumer // by name
	closed  bool                       // they are not served any more, but still there
}

func newConsumers(s *stream) *consumers {
	return &consumers{stream: s, byName: make(map[string]*consumer), byTag: make(map[uint32]*consumer)}
}

// ready notes that there may be messages for a consumer. It is quick.
func (s *consumers) ready(e *engine.Consumer) {
	s.mu.RLock()
	c := s.byName[e.Name()]
	s.mu.RUnlock()
	if c != nil {
		c.ready()
	}
}

// happened tells of what the engine has done by itself.
func (s *consumers) happened(e engine.Event) {
	if c, err := s.get(e.Consumer.Name()); err == nil {
		c.happened(e)
	}
}

// What a message is for is said by the tag of the subscription that it came by: the number of the consumer, and one
// of these. Tags without a number are the stream's own.
const (
	tagAck uint32 = iota
	tagNext
	tagFlow

	tagBits = 4
)

// tagLetter is that of the answers to all dead letters of a stream's consumers.
const tagLetter = tagPublish + 1

// handle deals with a message for one of the consumers. It runs on the goroutine of the stream's service.
func (s *consumers) handle(m *broker.Message) {
	if m.Tag == tagLetter {
		s.buried(m)
		return
	}
	s.mu.RLock()
	c := s.byTag[m.Tag>>tagBits]
	s.mu.RUnlock()
	kind := m.Tag & (1<<tagBits - 1)
	if c == nil { // it was deleted meanwhile
		if kind == tagNext && len(m.Reply) > 0 {
			s.stream.send([]broker.Outgoing{status(m.Reply, statusWriter(s.farewell()))})
		}
		return
	}
	switch kind {
	case tagAck:
		c.acknowledged(m)
	case tagNext:
		c.requested(m.Connection, m.Body(), m.Reply, tooNew(m.Header()))
	case tagFlow:
		c.answered(m)
	}
}

// get returns a consumer by its name, or says why there is none.
func (s *consumers) get(name string) (*consumer, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if c := s.byName[name]; c != nil {
		return c, nil
	}
	if o, ok := s.offline[name]; ok {
		return nil, api.ErrConsumerOfflineReason.With(o.reason)
	}
	return nil, api.ErrConsumerNotFound
}

// farewell is what clients are told who ask a consumer that is not served any more.
func (s *consumers) farewell() string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return statusServerShutdown
	}
	return statusConsumerDeleted
}

// all returns the consumers by name.
func (s *consumers) all() []*consumer {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.SortedFunc(maps.Values(s.byName), func(a, b *consumer) int { return strings.Compare(a.name, b.name) })
}

// listed returns those that clients may know of.
func (s *consumers) listed() []*consumer {
	return slices.DeleteFunc(s.all(), func(c *consumer) bool { return c.hidden })
}

// add makes a consumer known.
func (s *consumers) add(c *consumer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	c.number = s.last
	s.byName[c.name], s.byTag[c.number] = c, c
}

// remove has a consumer forgotten, and not listen to its clients any more.
func (s *consumers) remove(c *consumer) {
	c.unsubscribe()
	s.stream.owner.listeners.watch(c, "", c.config.Load().DeliverSubject)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byName, c.name)
	delete(s.byTag, c.number)
}
