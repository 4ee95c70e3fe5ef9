package jetstream

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/transform"
)

// stream is a stream as clients know it. It is the engine's front, and owns the service by which messages come.
type stream struct {
	js      *JetStream
	owner   *account
	account string // the owner's name
	name    string
	broker  *broker.Broker
	service *broker.Service
	engine  *engine.Stream
	wheel   *clock.Wheel
	log     *slog.Logger

	form      atomic.Pointer[form]
	intake    *engine.Batch       // what came and is not appended yet; only the service's goroutine has it
	arrived   []transform.Message // and were not shown to transformers yet; likewise
	company   company
	flight    flight
	tolerance tolerance
	settled   settled
	fast      fastBatches
	atomic    atomicBatches
	totals    totals
	schedules schedules
	counted   atomic.Int64 // bytes in the usage of the account
	uncounted bool         // it is not served any more; guarded by the lock of the engine's stream
	opening   uint64       // what is told as the first sequence of a stream that never had a message: 0, or what its copy said

	consumers *consumers
	copying   copying

	reader *reader // nil while the stream answers no direct gets; guarded by owner.changing
}

// form is the configuration of a stream, with what follows from it. It never changes, only gives place to another one.
type form struct {
	config    *api.StreamConfig
	transform *renaming // of what comes; nil: none
	republish *renaming // nil: nothing is published again
}

func newForm(config *api.StreamConfig) (*form, error) {
	f := &form{config: config}
	var err error
	if f.transform, err = newRenaming(config.SubjectTransform); err != nil {
		return nil, err
	}
	if p := config.Republish; p != nil {
		f.republish, err = newRenaming(&api.SubjectTransform{Source: p.Source, Destination: p.Destination})
	}
	return f, err
}

// newStream makes the front of a stream, which does not listen yet.
func (a *account) newStream(config *api.StreamConfig) (*stream, error) {
	f, err := newForm(config)
	if err != nil {
		return nil, err
	}
	js := a.js
	s := &stream{
		js: js, owner: a, account: a.name, name: config.Name,
		broker: js.Broker, wheel: js.wheel, log: js.Log.With("account", a.name, "stream", config.Name),
	}
	s.form.Store(f)
	s.consumers = newConsumers(s)
	s.copying.stream = s
	s.fast.stream, s.atomic.stream, s.totals.stream, s.schedules.stream = s, s, s, s
	s.flight.init(mostInFlight)
	s.settled.prefix = ackPrefix(config.Name, js.Domain)
	s.service, err = js.Broker.NewService(broker.ServiceOptions{
		Name: "stream " + config.Name, NoEcho: true, Handle: s.handle, Now: s.takeNow, Suits: s.suitsNow, Drained: s.drained,
		MaxPending: cmp.Or(js.settings.Load().MaxBuffered, defaultBuffered), Refusal: tooFast(config.Name),
		Trace: s.trace,
	})
	if err != nil {
		return nil, fmt.Errorf("starting stream %q: %w", config.Name, err)
	}
	return s, nil
}

// configuration is the one in force. It is not to be changed.
func (s *stream) configuration() *api.StreamConfig { return s.form.Load().config }

// now is the time, in nanoseconds since 1970.
func (s *stream) now() int64 { return s.js.Clock.Now().UnixNano() }

// volatile reports whether nothing of the stream outlives the server.
func (s *stream) volatile() bool { return s.configuration().Storage == api.MemoryStorage }

// What a message to the stream itself is for is said by the tag of the subscription.
const tagPublish uint32 = 0

// listen subscribes to what the stream captures, begins to copy its origins, and answers direct gets if it is to.
func (s *stream) listen() error {
	for _, subject := range s.configuration().Subjects {
		if err := s.service.SubscribeTagged(tagPublish, s.account, subject, ""); err != nil {
			return err
		}
	}
	if err := s.copying.follow(s.configuration()); err != nil {
		return err
	}
	return s.read()
}

// read has the stream answer direct gets, or not, as its configuration says.
func (s *stream) read() error {
	if !s.configuration().AllowDirect {
		s.unread()
		return nil
	}
	if s.reader != nil {
		return nil
	}
	var err error
	if s.reader, err = s.newReader(); err != nil {
		return err
	}
	return s.reader.listen(s.name)
}

func (s *stream) unread() {
	if s.reader != nil {
		s.reader.close()
		s.reader = nil
	}
}

// handle deals with one message, on the service's goroutine.
func (s *stream) handle(m *broker.Message) {
	switch {
	case m.Tag != tagPublish:
		s.company.disturb()
		s.consumers.handle(m)
	case len(s.arrived) > 0 || s.broker.Ingests():
		s.arrive(m)
	default:
		s.take(m, nil)
	}
}

// send publishes messages in the account.
func (s *stream) send(batch []broker.Outgoing) {
	if err := s.service.Send(s.account, batch); err != nil {
		s.log.Debug("messages could not be sent", "error", err)
	}
}

// confirm answers with an empty message, if an answer is wanted.
func (s *stream) confirm(reply []byte) {
	if len(reply) > 0 {
		s.send([]broker.Outgoing{{Subject: reply}})
	}
}

// close ends the serving of the stream. The engine has it still.
func (s *stream) close() {
	s.copying.close()
	s.consumers.close()
	s.service.Close()
	s.fast.close()
	s.atomic.close()
	s.schedules.close()
	s.uncount()
	s.unread()
}
