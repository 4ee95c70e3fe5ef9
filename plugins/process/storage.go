package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
)

// storageDriver is a storage driver in a plugin.
type storageDriver struct {
	*source
	description storage.Description
}

// Describe implements storage.Driver.
func (d *storageDriver) Describe() storage.Description { return d.description }

// Open implements storage.Driver.
func (d *storageDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	s, err := d.open(ctx, proto.Storage, settings, h)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	opened := &store{supervisor: s}
	opening, err := opened.begin(ctx)
	if err != nil {
		_, _ = s.close(ctx) // err is the more useful error
		return nil, storage.Opening{}, err
	}
	s.opening.existing.Store(d.description.Capabilities&storage.Persistent != 0)
	features := featuresOf(s.opened)
	opening.BatchBytes = features.BatchBytes
	opening.ReadAhead = true
	if features.Gauge {
		opening.Gauge = (&gauge{store: opened}).crowded
	}
	return opened, opening, nil
}

// errVolatile refuses to replace a plugin whose store is only in its memory.
var errVolatile = errors.New("the store is volatile, replacing its plugin would lose all data")

// unchanged checks that a reopened store has the final state that the previous plugin reported.
func unchanged(closed *pluginpb.Closed, opened *pluginpb.Opened) error {
	var before, after frame.Reply
	err := cmp.Or(frame.ReadReply(closed.GetState(), frame.Close, &before),
		frame.ReadReply(opened.GetOpening(), frame.Open, &after))
	if err == nil && before.State != after.Opening.Previous {
		err = fmt.Errorf("the new plugin found a different store state: %+v, expected %+v",
			after.Opening.Previous, before.State)
	}
	return err
}

// store is a store in a plugin. After the plugin exits, the next one reopens the store in a new epoch. The store is
// then readable at once, and writable after Reopen has reported that epoch.
type store struct {
	*supervisor
	submitted atomic.Int64 // bytes of all batches so far

	mu     sync.Mutex // guards all below
	of     *session   // the session whose epoch is written
	writer *writer
}

// begin adopts the epoch that started when the session was opened.
func (s *store) begin(ctx context.Context) (storage.Opening, error) {
	current, err := s.session(ctx)
	if err != nil {
		return storage.Opening{}, err
	}
	var reply frame.Reply
	if err := frame.ReadReply(current.opened.GetOpening(), frame.Open, &reply); err != nil {
		return storage.Opening{}, err
	}
	return reply.Opening, s.write(current, &reply.Opening)
}

// write starts the writer of an epoch.
func (s *store) write(current *session, opening *storage.Opening) error {
	stream, err := pluginpb.NewStoreClient(current.conn).Submit(current.context(current.stream.Context()))
	if err != nil {
		return err
	}
	fresh := useStream(current, stream, func(stream frameStream) *writer {
		return newWriter(stream, opening, s.opening.space.Limit, func() { current.served.Store(true) })
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writer != nil {
		s.writer.retire()
	}
	s.of, s.writer = current, fresh
	return nil
}

// current returns the writer, and the session that it belongs to.
func (s *store) current() (*writer, *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writer, s.of
}

// Submit implements storage.Store.
func (s *store) Submit(batch *storage.Batch, done func(error)) error {
	w, _ := s.current()
	s.submitted.Add(int64(batch.Size() + batchOverhead))
	return w.submit(batch, done)
}

// Sync implements storage.Store.
func (s *store) Sync(ctx context.Context) error {
	w, of := s.current()
	if err := w.settle(ctx); err != nil {
		return err
	}
	if err := w.why(); err != nil {
		return err
	}
	reply, err := s.askIn(ctx, of, &frame.Question{Call: frame.Sync})
	if err != nil {
		return stoppedBy(callError(ctx, err))
	}
	return s.opening.privacy.hide(reply.Failure)
}

// Reopen implements storage.Store.
func (s *store) Reopen(ctx context.Context) (storage.Opening, error) {
	w, of := s.current()
	w.pause(true)
	defer w.pause(false)
	if err := w.settle(ctx); err != nil {
		return storage.Opening{}, err
	}
	current, err := s.session(ctx)
	if err != nil {
		return storage.Opening{}, err
	}
	if current != of {
		return s.begin(ctx)
	}
	reply, err := s.askIn(ctx, current, &frame.Question{Call: frame.Reopen})
	if err != nil && current.lost(err) { // the writer was the first to notice
		return s.begin(ctx)
	}
	err = callError(ctx, err)
	if err == nil {
		err = s.opening.privacy.hide(reply.Failure)
	}
	if err != nil {
		return storage.Opening{}, err
	}
	return reply.Opening, s.write(current, &reply.Opening)
}

// Read implements storage.Store.
func (s *store) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	reply := frame.Reply{Page: *f}
	err := s.ask(ctx, &frame.Question{Call: frame.Read, Query: q, Context: frame.ReadContext(ctx)}, &reply)
	*f = reply.Page
	return err
}

// Logs implements storage.Store.
func (s *store) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	var reply frame.Reply
	err := s.ask(ctx, &frame.Question{Call: frame.Logs, Log: from, Count: int64(n)}, &reply)
	return reply.Logs, err
}

// Documents implements storage.Store.
func (s *store) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	var reply frame.Reply
	err := s.ask(ctx, &frame.Question{
		Call: frame.Documents, From: from, To: to, Bounded: to != nil, Count: int64(n),
	}, &reply)
	return reply.Documents, err
}

// Check implements storage.Store.
func (s *store) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	var reply frame.Reply
	err := s.ask(ctx, &frame.Question{Call: frame.Check, Cursor: cursor, Count: budget}, &reply)
	return reply.Slice, err
}

var errClosedEarly = fmt.Errorf("%w before the plugin had answered, so the outcome is unknown", storage.ErrClosed)

// Close implements storage.Store.
func (s *store) Close(ctx context.Context) (storage.State, error) {
	w, _ := s.current()
	w.pause(true)
	settled := w.settle(ctx)
	closed, err := s.close(ctx)
	w.retire()
	w.fail(errClosedEarly) // no callback may follow Close, even if ctx has ended the wait for the batches
	if len(closed.GetState()) == 0 {
		return storage.State{}, cmp.Or(err, settled, errNotClosed)
	}
	var reply frame.Reply
	broken := frame.ReadReply(closed.GetState(), frame.Close, &reply)
	return reply.State, cmp.Or(broken, reply.Failure, err, settled)
}

// ask sends a request to the store's current session.
func (s *store) ask(ctx context.Context, question *frame.Question, reply *frame.Reply) error {
	text := frame.AppendQuestion(nil, question)
	answer, err := call(ctx, s.supervisor, func(ctx context.Context, current *session) (*pluginpb.Frame, error) {
		return pluginpb.NewStoreClient(current.conn).Ask(ctx, &pluginpb.Frame{Frame: text})
	})
	if err != nil {
		return err
	}
	if err := frame.ReadReply(answer.GetFrame(), question.Call, reply); err != nil {
		return err
	}
	return s.opening.privacy.hide(reply.Failure)
}

// askIn sends a request to one session only. It returns gRPC's errors unchanged.
func (s *store) askIn(ctx context.Context, current *session, question *frame.Question) (*frame.Reply, error) {
	answer, err := pluginpb.NewStoreClient(current.conn).Ask(current.context(ctx),
		&pluginpb.Frame{Frame: frame.AppendQuestion(nil, question)})
	if err != nil {
		return nil, err
	}
	reply := new(frame.Reply)
	return reply, frame.ReadReply(answer.GetFrame(), question.Call, reply)
}
