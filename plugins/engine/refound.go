package engine

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/storage"
)

// A store can lose a whole stream while the server runs: a memory store in a plugin process comes back empty, and a
// database may fail over to a standby that was behind. The stream is then recreated as if it had been purged: with its
// settings and consumers, and no sequence is used twice.

// spareDocument is the last document that the store has taken of a stream or a consumer, if any. Their settings do not
// tell: they may be those of a change that has failed.
type spareDocument = atomic.Pointer[storage.Document]

// putLocked has a step write a document. It becomes the spare once it is stored.
func (s *Stream) putLocked(st *step, d storage.Document, spare *spareDocument) {
	st.others = append(st.others, storage.Op{Kind: storage.Put, Document: d})
	st.after = append(st.after, func(err error) {
		if err == nil {
			spare.Store(&d)
		}
	})
}

// probe writes what changes nothing, so that a stream that is only read finds out too that its store has lost it.
func (s *Stream) probe() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped == nil && s.front != nil {
		st := s.openLocked()
		st.others = append(st.others, storage.Op{Kind: storage.TruncateBefore, Log: s.id.log(messagesLog), Seq: 1})
		s.submitLocked()
	}
}

// refound founds a stream that has stopped anew, if its store has forgotten it.
func (s *Stream) refound(ctx context.Context, session *Session, number *uint64) error {
	_, err := s.logState(ctx, messagesLog)
	if !errors.Is(err, storage.ErrNoLog) {
		return err
	}
	settled := make(chan struct{})
	s.inTurn(func(error) { close(settled) }) // then the spares are up to date
	select {
	case <-settled:
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.spare.Load() == nil { // it never was
		return err
	}
	state := s.State()
	if err := apply(ctx, session, number, s.foundation(state.Last)); err != nil {
		return err
	}
	why := "Messages are lost: the store has come back empty"
	if s.lasting {
		why = "Messages are lost: the store has come back without the stream"
	}
	s.engine.log.Error(why, "account", s.name.Account, "stream", s.name.Stream, "messages", state.Messages)
	return nil
}

// foundation is all that a store has of the stream when no message is left of those up to the last.
func (s *Stream) foundation(last uint64) []storage.Op {
	s.mu.Lock()
	defer s.mu.Unlock()
	ops := append(s.createLogs(nil),
		storage.Op{Kind: storage.Put, Document: *s.spare.Load()},
		storage.Op{Kind: storage.TruncateBefore, Log: s.id.log(messagesLog), Seq: last + 1})
	var images step
	for _, c := range s.consumers.all {
		if d := c.spare.Load(); d != nil {
			c.writeLocked(&images)
			ops = append(ops, storage.Op{Kind: storage.Put, Document: *d})
		}
	}
	if len(images.consumers) > 0 {
		s.notes++
		ops = append(ops, note(&images.notes[0], s.id.log(consumersLog), s.notes, images.consumers))
	}
	return ops
}
