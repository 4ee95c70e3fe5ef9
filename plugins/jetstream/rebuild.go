package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// rebuild makes a stream of its copy. If that fails nothing is left of it.
func (a *account) rebuild(ctx context.Context, c *api.StreamConfig, content io.Reader, copied func(messages int)) (*stream, error) {
	b := &rebuilder{account: a, config: c, ctx: ctx, copied: copied}
	b.flight.init(mostInFlight)
	err := b.read(content)
	var s *stream
	if err == nil {
		s, err = b.finish()
	}
	if err != nil && b.engine != nil {
		if gone := b.engine.Delete(context.WithoutCancel(ctx)); gone != nil {
			err = errors.Join(err, gone)
		}
	}
	return s, err
}

// rebuilder is the front of a stream that is not there yet: what it keeps comes from a copy.
type rebuilder struct {
	idle
	ctx       context.Context
	account   *account
	config    *api.StreamConfig
	engine    *engine.Stream // nil until the copy has told how it begins
	first     uint64         // sequence of the first message, as the copy tells; 0: it does not
	last      uint64         // of the last message that ever was
	lastTime  time.Time
	consumers []archive.Item
	removed   []uint64 // messages that have to go again
	batch     *engine.Batch
	size      int // bytes in it
	flight    flight
	copied    func(messages int)
	refused   chan error // has why a message was not taken
}

// Admit implements engine.Front.
func (b *rebuilder) Admit(size, held int64) error {
	if b.account.js.full(b.config.Storage, held) {
		return api.ErrInsufficientResources
	}
	return b.account.admitMessage(b.config, size, held)
}

// Settled implements engine.Front.
func (b *rebuilder) Settled(all []*engine.Batch) {
	for _, batch := range all {
		for i := range batch.Messages {
			if err := batch.Messages[i].Outcome.Err; err != nil {
				select {
				case b.refused <- err:
				default:
				}
			}
		}
		batch.Reset()
		batches.Put(batch)
	}
	b.flight.leave(len(all))
}

// read takes everything from the copy.
func (b *rebuilder) read(content io.Reader) error {
	b.refused = make(chan error, 1)
	for item, err := range archive.Read(content) {
		if err == nil {
			err = b.take(item)
		}
		if err != nil {
			return err
		}
	}
	return b.flush()
}

func (b *rebuilder) take(item *archive.Item) error {
	switch item.Kind {
	case archive.State:
		var state api.StreamState
		if err := json.Unmarshal(item.Document, &state); err != nil {
			return err
		}
		b.first, b.last, b.lastTime = state.FirstSeq, state.LastSeq, state.LastTime
		return b.begin(state.FirstSeq, time.Time{})
	case archive.Config:
		var old struct {
			Name    string    `json:"name"`
			Created time.Time `json:"created"`
			First   uint64    `json:"first_seq"`
		}
		if err := json.Unmarshal(item.Document, &old); err != nil {
			return err
		}
		if old.Name != b.config.Name {
			return errors.New("stream names do not match")
		}
		return b.begin(old.First, old.Created)
	case archive.Consumer:
		item.Document = append([]byte(nil), item.Document...)
		b.consumers = append(b.consumers, *item)
	case archive.Message:
		return b.add(item)
	case archive.Removal:
		b.last = max(b.last, item.Seq)
		b.removed = append(b.removed, item.Seq)
	}
	return nil
}

// begin makes the stream, without the limits that are for what comes later. Until it is finished it has no document, so
// that what is left of it is known if the server stops.
func (b *rebuilder) begin(first uint64, created time.Time) error {
	settings := b.account.js.engineSettings(b.config)
	settings.Retention, settings.MaxMessages, settings.MaxBytes, settings.MaxPerSubject, settings.MaxAge = engine.Limits, 0, 0, 0, 0
	settings.DiscardNew, settings.DiscardNewPerSubject, settings.Marker, settings.Sealed = false, false, 0, false
	settings.FirstSequence, settings.Created = max(first, 1), created
	name := engine.Name{Kind: kind, Account: b.account.name, Stream: b.config.Name}
	var err error
	b.engine, err = b.account.js.Engine.Create(b.ctx, name, settings, nil, b)
	return err
}

func (b *rebuilder) add(item *archive.Item) error {
	if size, most := len(item.Header)+len(item.Payload), b.largest(); size > most {
		return fmt.Errorf("message %d has %d bytes, more than %d", item.Seq, size, most)
	}
	if b.batch == nil {
		b.batch = batches.Get().(*engine.Batch)
	}
	m := b.batch.Add([]byte(item.Name), item.Header, item.Payload, nil)
	m.Seq, m.Time = item.Seq, item.Time
	if len(m.Header) > 0 {
		var d directions
		d.read(m.Header)
		m.ID = d.id
		if len(d.ttl) > 0 && b.config.AllowMsgTTL && !b.config.Sealed {
			m.TTL, _ = parseTTL(d.ttl) // it was taken once
		}
	}
	b.last = max(b.last, item.Seq)
	if b.size += len(item.Header) + len(item.Payload); len(b.batch.Messages) >= seriesMessages || b.size >= seriesBytes {
		return b.flush()
	}
	return nil
}

// largest is how many bytes a message may have.
func (b *rebuilder) largest() int {
	most := b.account.js.Broker.MaxPayload()
	if c := b.config.MaxMsgSize; c > 0 {
		most = min(most, int(c))
	}
	return most
}

// flush hands over the messages that were gathered.
func (b *rebuilder) flush() error {
	if b.batch != nil {
		b.copied(len(b.batch.Messages))
		b.flight.enter(b.batch)
		b.engine.Append(b.batch)
		b.batch, b.size = nil, 0
	}
	select {
	case err := <-b.refused:
		return err
	default:
		return nil
	}
}

// finish removes what was removed, brings back the consumers and lets the stream serve.
func (b *rebuilder) finish() (*stream, error) {
	if b.engine == nil {
		return nil, io.ErrUnexpectedEOF
	}
	if err := b.catchUp(); err != nil {
		return nil, err
	}
	a := b.account
	a.changing.Lock()
	defer a.changing.Unlock()
	if _, err := a.stream(b.config.Name); err != api.ErrStreamNotFound {
		return nil, api.ErrStreamNameExistRestoreFailed
	}
	if a.overlaps(b.config) {
		return nil, api.ErrStreamSubjectOverlap
	}
	if err := a.admit(b.config, nil); err != nil { // others may have come meanwhile
		return nil, err
	}
	s, err := a.newStream(b.config)
	if err != nil {
		return nil, err
	}
	s.engine, s.opening, s.copying.resumed = b.engine, b.first, true
	found := b.engine.State()
	b.engine.Adopt(s)
	for _, c := range b.consumers {
		if err := s.consumers.restore(b.ctx, c.Name, c.Document); err != nil {
			s.close()
			return nil, err
		}
	}
	if err := b.engine.Update(b.ctx, a.js.engineSettings(b.config), encodeConfig(b.config)); err != nil {
		s.close()
		return nil, err
	}
	a.add(s)
	s.recount()
	s.reschedule(found)
	s.tellAction("CREATED", "create")
	return s, s.listen()
}

// land waits until the engine has said of all messages what became of them. Only then another front may take its place.
func (b *rebuilder) land() error {
	if err := b.engine.Barrier(b.ctx); err != nil {
		return err
	}
	b.flight.land()
	return nil
}

// catchUp gives the stream the gaps and the last sequence that it had.
func (b *rebuilder) catchUp() error {
	if err := b.land(); err != nil {
		return err
	}
	if b.engine.State().Last < b.last { // the end was removed: a message that goes again stands for it
		b.batch = batches.Get().(*engine.Batch)
		m := b.batch.Add([]byte(b.config.Name), nil, nil, nil)
		if m.Seq = b.last; !b.lastTime.IsZero() {
			m.Time = b.lastTime.UnixNano()
		}
		b.removed = append(b.removed, b.last)
		b.copied = unwatched // it is none of the copy
		if err := errors.Join(b.flush(), b.land()); err != nil {
			return err
		}
	}
	for _, seq := range b.removed {
		if err := b.engine.Remove(b.ctx, seq, false); err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
	}
	return b.flush()
}
