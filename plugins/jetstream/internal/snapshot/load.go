package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Target describes the stream that [Load] creates.
type Target struct {
	Engine     *engine.Engine
	Name       engine.Name
	Settings   engine.Settings
	Config     *api.StreamConfig
	MaxPayload int // of the server, in bytes
	// FromOperator is set for an archive of the server's operator, whose messages a stream has held before. They may
	// exceed a max_msg_size that was lowered since, and max_payload by their headers.
	FromOperator bool
	// Admit checks the storage limits of the account and the server for a message of size bytes. held is what the new
	// stream holds already.
	Admit func(size, held int64) error
	// Pace, if set, is called before each batch of messages, and may wait. An error ends the restore.
	Pace func(ctx context.Context, bytes int64) error
	// Release, if set, is called when the loading has ended, and before the stream is served or deleted.
	Release func()
}

// Loaded is a stream that has its messages, but neither its limits, its consumers nor a stored configuration. The
// missing configuration marks it as incomplete if the server stops.
type Loaded struct {
	Stream    *engine.Stream
	FirstSeq  uint64 // as the archive states it; 0 if it does not
	Consumers []consumer.Snapshot
}

// Load reads an archive into a new stream and passes that to finish, which puts it into service. If anything fails, the
// stream is deleted.
func Load(ctx context.Context, t Target, from io.Reader, progress Progress, finish func(*Loaded) error) error {
	l := &loader{
		ctx: ctx, target: t, progress: progress, window: intake.NewWindow(nil, nil), rejected: make(chan error, 1),
	}
	err := l.load(from)
	if t.Release != nil {
		t.Release()
	}
	if err == nil {
		err = finish(&l.Loaded)
	}
	if err != nil && l.Stream != nil {
		if cleanup := l.Stream.Delete(context.WithoutCancel(ctx)); cleanup != nil {
			err = errors.Join(err, cleanup)
		}
	}
	return err
}

// loader is the engine's frontend for a stream while it is being loaded.
type loader struct {
	intake.Offline
	Loaded
	ctx      context.Context
	target   Target
	progress Progress

	state    stateDocument // zero for the older format
	lastSeq  uint64        // the highest sequence that the original stream ever assigned
	lastTime time.Time
	removed  []uint64 // sequences to remove after loading

	batch      *engine.Batch // not submitted yet
	batchBytes int
	window     *intake.Window
	rejected   chan error // receives the first reason why a message was not stored
}

// Admit implements the engine's frontend.
func (l *loader) Admit(size, held int64) error { return l.target.Admit(size, held) }

// Settled implements the engine's frontend.
func (l *loader) Settled(batches []*engine.Batch) {
	for _, b := range batches {
		for i := range b.Messages {
			if err := b.Messages[i].Outcome.Err; err != nil {
				select {
				case l.rejected <- err:
				default:
				}
			}
		}
		intake.Recycle(b)
	}
	l.window.Release(len(batches))
}

func (l *loader) load(from io.Reader) error {
	for item, err := range archive.Read(from) {
		if err = cmp.Or(err, l.ctx.Err()); err == nil {
			err = l.handle(item)
		}
		if err != nil {
			return err
		}
	}
	if l.Stream == nil {
		return io.ErrUnexpectedEOF
	}
	if err := l.commit(); err != nil {
		return err
	}
	if err := l.restoreGaps(); err != nil {
		return err
	}
	return l.state.Sources.Restore(l.ctx, l.Stream, l.target.Config)
}

func (l *loader) handle(item *archive.Item) error {
	switch item.Kind {
	case archive.State:
		state := &l.state
		if err := json.Unmarshal(item.Document, state); err != nil {
			return err
		}
		l.FirstSeq, l.lastSeq, l.lastTime = state.FirstSeq, state.LastSeq, state.LastTime
		if state.FirstSeq > state.LastSeq && state.LastSeq > 0 && !state.LastTime.IsZero() {
			return l.create(state.LastSeq, time.Time{}) // it is empty: restoreGaps needs room for its placeholder
		}
		return l.create(state.FirstSeq, time.Time{})
	case archive.Config: // the older format
		var old struct {
			Name     string    `json:"name"`
			Created  time.Time `json:"created"`
			FirstSeq uint64    `json:"first_seq"`
		}
		if err := json.Unmarshal(item.Document, &old); err != nil {
			return err
		}
		if old.Name != l.target.Config.Name {
			return errors.New("stream names do not match")
		}
		if err := document.CheckStorable(old.Created.UTC()); err != nil {
			return fmt.Errorf("creation time: %w", err)
		}
		return l.create(old.FirstSeq, old.Created)
	case archive.Consumer:
		l.Consumers = append(l.Consumers, consumer.Snapshot{
			Name: item.Name, Document: bytes.Clone(item.Document), MaxConsumers: l.state.MaxConsumers,
		})
	case archive.Message:
		return l.addMessage(item)
	case archive.Removal:
		l.lastSeq = max(l.lastSeq, item.Seq)
		l.removed = append(l.removed, item.Seq)
	}
	return nil
}

// create creates the stream without the settings that would reject or remove messages while they are loaded.
func (l *loader) create(firstSeq uint64, created time.Time) (err error) {
	s := intake.Load.Settings(l.target.Settings)
	s.FirstSequence, s.Created = max(firstSeq, 1), created
	// An archive may have both the old and the new value of a key, and needs no room for both; see replaced.go. The
	// older format has no state, and contains removed messages, which must replace none.
	if l.state.LastSeq > 0 && !l.target.Config.Sealed {
		s.MaxPerSubject = l.target.Settings.MaxPerSubject
	}
	l.Stream, err = l.target.Engine.Create(l.ctx, l.target.Name, s, nil, l)
	return err
}

// maxAddedBytes bounds what servers add to a message. It is the largest header block that a stream stores.
const maxAddedBytes = 65535

// maxSize returns the most bytes that a message with a header block may have.
func (l *loader) maxSize(block []byte) int {
	t := &l.target
	keepsLimit := l.state.MaxMsgSize > 0 && t.Config.MaxMsgSize >= l.state.MaxMsgSize
	switch {
	case t.FromOperator:
		return t.MaxPayload + min(len(block), maxAddedBytes)
	case t.Config.MaxMsgSize > 0 && !keepsLimit:
		return min(t.MaxPayload, int(t.Config.MaxMsgSize)) + addedBytes(block)
	}
	return t.MaxPayload + addedBytes(block)
}

// addedBytes returns how much of a header block servers may have added after the message had passed max_payload, as
// they do for a dead letter, a forward, a source or a republished message.
func addedBytes(block []byte) (size int) {
	for name, value := range header.Fields(block) {
		if header.HasPrefix(name, "Nats-", "Nmqtt-", "Trellis-") {
			size += len(name) + len(": ") + len(value) + len("\r\n")
		}
	}
	if size == 0 {
		return 0
	}
	return min(size+len("NATS/1.0\r\n\r\n"), maxAddedBytes) // the message may have had no header block
}

func (l *loader) addMessage(item *archive.Item) error {
	config, size := l.target.Config, len(item.Header)+len(item.Payload)
	if limit := l.maxSize(item.Header); size > limit {
		return fmt.Errorf("message %d has %d bytes, more than %d (max_payload or the stream's max_msg_size)",
			item.Seq, size, limit)
	}
	if l.batch == nil {
		l.batch = intake.NewBatch()
	}
	m := l.batch.Add([]byte(item.Name), item.Header, item.Payload, nil)
	m.Seq, m.Time, m.ID = item.Seq, item.Time, header.Get(m.Header, wire.HeaderMsgID)
	if ttl := header.Get(m.Header, wire.HeaderTTL); len(ttl) > 0 && config.AllowMsgTTL && !config.Sealed {
		m.TTL, _ = wire.ParseTTL(ttl) // an invalid TTL had no effect in the original stream either
	}
	if l.state.LastSeq > 0 && item.Seq > l.state.LastSeq && config.AllowRollup {
		m.Rollup = rollupOf(m.Header) // the archive may have messages that this one has removed during the backup
	}
	l.lastSeq = max(l.lastSeq, item.Seq)
	if l.batchBytes += size; len(l.batch.Messages) >= pageMessages || l.batchBytes >= pageBytes {
		return l.submit()
	}
	return nil
}

func rollupOf(block []byte) engine.Rollup {
	switch strings.ToLower(string(header.Get(block, wire.HeaderRollup))) {
	case wire.RollupSubject:
		return engine.RollupOfSubject
	case wire.RollupAll:
		return engine.RollupOfAll
	}
	return engine.RollupNone
}

// submit hands the batch to the engine. It returns the rejection of an earlier message, if there was one.
func (l *loader) submit() error {
	if b := l.batch; b != nil {
		if l.target.Pace != nil {
			if err := l.target.Pace(l.ctx, int64(l.batchBytes)); err != nil {
				return err
			}
		}
		l.batch, l.batchBytes = nil, 0
		l.progress.report(len(b.Messages))
		l.window.Acquire(b)
		l.Stream.Append(b)
	}
	select {
	case err := <-l.rejected:
		return err
	default:
		return nil
	}
}

// commit submits the batch and waits for the outcome of every message. Only then may another frontend take over.
func (l *loader) commit() error {
	if err := l.submit(); err != nil {
		return err
	}
	if err := l.Stream.Barrier(l.ctx); err != nil {
		return err
	}
	l.window.Wait()
	return l.submit()
}

// restoreGaps removes the messages that the archive marks as removed, and restores the last sequence and time.
func (l *loader) restoreGaps() error {
	if l.Stream.State().Last < l.lastSeq { // the last message is gone: store a placeholder and remove it
		l.batch, l.progress = intake.NewBatch(), nil
		unused := []byte(l.target.Config.Name)
		for l.Stream.LastOf(unused) != 0 { // the placeholder must not replace a message
			unused = append(unused, '_')
		}
		m := l.batch.Add(unused, nil, nil, nil)
		if m.Seq = l.lastSeq; !l.lastTime.IsZero() {
			m.Time = l.lastTime.UnixNano()
		}
		l.removed = append(l.removed, l.lastSeq)
		if err := l.commit(); err != nil {
			return err
		}
	}
	for _, seq := range l.removed {
		if err := l.Stream.Remove(l.ctx, seq, false); err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
	}
	return nil
}
