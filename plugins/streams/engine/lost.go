package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Remedy tells a user of the stream's account what to do about an [ErrUnavailable] that names its messages.
const Remedy = "if the messages are gone for good, run `trellis store declare-lost`"

// Loss describes the messages that a stream has lost.
type Loss struct {
	Ranges []storage.Range // unreadable sequences, sorted and not adjacent
	Bytes  uint64          // size of a truncated end of the message log, whose sequences are unknown
	Reason string          // empty if nothing is lost
}

// Lost returns the known losses, including those that a copy of the stream has left out. It does not read the store.
func (s *Stream) Lost() Loss {
	loss := Loss(s.store.Losses.Loss())
	if dropped := s.droppedRanges(); len(dropped) > 0 {
		(*seqset.Set)(&loss.Ranges).Add(dropped...)
		loss.Reason = cmp.Or(loss.Reason, storeio.Describe(dropped)+" were lost, and are no longer in the store")
	}
	return loss
}

// Unavailable returns the latest failure of a read while some messages are unavailable, and otherwise nil.
func (s *Stream) Unavailable() error {
	_, err := s.store.Losses.Unavailable()
	return err
}

// ReadDamage reads what the store lists as damaged, so that Lost and Unavailable include what only its scrubber has
// met. It skips a replica, for which [Replica.Repair] does that. Internal use: only the server's diagnosis needs it.
func (s *Stream) ReadDamage(ctx context.Context) error {
	if s.replica != nil {
		return nil
	}
	messages, err := s.store.logState(ctx, s, layout.Messages)
	s.classifyDamage(ctx, messages.Damage)
	return err
}

// classifyDamage reads the ranges that the store lists as damaged, since only a read tells whether they are lost.
func (s *Stream) classifyDamage(ctx context.Context, damage []storage.Range) {
	var f storage.Frame
	for _, r := range damage {
		q := storage.Query{
			Log: s.id.Log(layout.Messages), From: r.First, To: r.Last, Fields: storage.AllFields, MaxRecords: 1,
		}
		_ = s.store.Read(ctx, &q, &f) // Losses records the result
	}
}

// Warnings describes the messages that the stream holds and cannot read. The texts include those of the driver.
func (s *Stream) Warnings() (warnings []string) {
	if err := s.Unavailable(); err != nil {
		warnings = append(warnings, fmt.Sprintf("messages are unavailable: %v", s.advised(err)))
	}
	if reason := s.store.Losses.Loss().Reason; reason != "" {
		warnings = append(warnings, reason)
	}
	return warnings
}

// Bounds of the ranges in a stream's document.
const (
	maxDeclaredRanges = 4096
	maxDroppedRanges  = 256 // the newest
)

// declareSlice is how long one call of DeclareLost goes on reading.
const declareSlice = time.Second

// Declaration is a request to [Stream.DeclareLost].
type Declaration struct {
	First uint64 `json:"first_seq,omitempty"`
	// Last is 0 for the end of the stream. It must be set if the store fails without saying on which messages.
	Last  uint64 `json:"last_seq,omitempty"`
	Apply bool   `json:"apply,omitempty"` // otherwise nothing changes
}

// DeclarationResult lists the unavailable messages that [Stream.DeclareLost] has found.
type DeclarationResult struct {
	Ranges [][2]uint64 `json:"ranges,omitempty"`   // the first and last sequence of each
	Next   uint64      `json:"next_seq,omitempty"` // where to continue; 0 at the end
}

// ErrUndeclarable reports a store that fails as a whole, so that [Stream.DeclareLost] cannot tell what is missing.
var ErrUndeclarable = errors.New("the store fails without saying which messages it lacks")

// DeclareLost reads a range of messages, and declares those lost that are unavailable or cause ErrUnknownSubject. That
// removes nothing, and ends for each message when it can be read again. It returns when the declaration is durable;
// that of a stream which has stopped is written when it resumes.
func (s *Stream) DeclareLost(ctx context.Context, d Declaration) (result DeclarationResult, err error) {
	if err := s.ConfirmLeadership(ctx); err != nil {
		return result, err
	}
	found, next, err := s.findUnavailable(ctx, d)
	if err != nil {
		return result, err
	}
	result.Next = next
	for _, r := range found {
		result.Ranges = append(result.Ranges, [2]uint64{r.First, r.Last})
	}
	if !d.Apply || len(found) == 0 {
		return result, nil
	}
	return result, s.declare(ctx, found)
}

// findUnavailable reads for about declareSlice. It also returns where to continue, or 0.
func (s *Stream) findUnavailable(ctx context.Context, d Declaration) (found seqset.Set, next uint64, err error) {
	rest := storage.Range{First: max(d.First, 1), Last: min(cmp.Or(d.Last, storage.MaxSequence), s.State().Last)}
	end := s.engine.clock.Now().Add(declareSlice)
	err = s.reader.scan(ctx, rest, func(run storage.Range, err error) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if errors.Is(err, ErrUnavailable) || err != nil && s.checkKnownLocked(run) != nil {
			found.Add(run)
		}
		for _, r := range s.undeclaredDrops {
			found.Add(storage.Range{First: max(r.First, rest.First), Last: min(r.Last, run.Last)})
		}
		rest.First = run.Last + 1
		return s.engine.clock.Now().Before(end) && len(found) < maxDeclaredRanges
	})
	switch {
	case ctx.Err() != nil:
		return nil, 0, ctx.Err()
	case err == nil && rest.First <= rest.Last:
		return found, rest.First, nil
	case err == nil:
		return found, 0, nil
	case s.replica != nil:
		return nil, 0, fmt.Errorf("%w, at message %d: let another replica lead", ErrUndeclarable, rest.First)
	case d.Last == 0:
		return nil, 0, fmt.Errorf("%w, at message %d: name the last lost sequence", ErrUndeclarable, rest.First)
	}
	found.Add(rest) // each is still read before it is passed over
	return found, 0, nil
}

func (s *Stream) declare(ctx context.Context, messages seqset.Set) error {
	s.mu.Lock()
	all := s.store.Losses.Declared()
	all.Add(messages...)
	var err error
	if !s.lacksIndexLocked() {
		err = s.stopped
	}
	if len(all) > maxDeclaredRanges {
		err = fmt.Errorf("%w: at most %d ranges can be declared lost; purge some", ErrOutOfRange, maxDeclaredRanges)
	}
	if err != nil {
		s.mu.Unlock()
		return err
	}
	s.store.Losses.Declare(messages...)
	for _, r := range messages {
		s.undeclaredDrops.Remove(r)
	}
	s.rechecker.start()
	s.logger().Error("Messages are lost: an operator has declared it", "messages", storeio.Describe(messages))
	if s.stopped != nil {
		s.recovery.retryNowLocked()
		s.mu.Unlock()
		return nil
	}
	s.saveDocumentLocked(s.writer.batchLocked())
	return s.writer.commitAndUnlock(ctx)
}

// dropLost removes lost messages, even from a sealed stream, and keeps a record of them.
func (s *Stream) dropLost(ctx context.Context, lost storage.Range) error {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	lost.Last = min(lost.Last, s.State().Last)
	endsSubject := s.unindexed.Overlaps(lost)
	eachInChunks(s.index, lost.First, lost.Last+1, nil, nil, func(seq uint64) {
		if m, ok := s.index.Get(seq); ok && !endsSubject {
			endsSubject = s.index.LastOf(slices.Clone(s.index.Name(m.Subject))) == seq
		}
		s.removeLocked(s.writer.batchWithRoomLocked(0), seq)
	})
	if endsSubject {
		s.noteDropLocked(lost)
	}
	s.removeUnindexedLocked(s.writer.batchLocked(), lost)
	s.addDroppedLocked(lost)
	s.saveDocumentLocked(s.writer.batchLocked())
	if err := s.writer.commitAndUnlock(ctx); err != nil {
		return err
	}
	s.store.Losses.Forget(lost)
	s.logger().Error("Removed lost messages, so that the stream can be copied", "first", lost.First, "last", lost.Last)
	return nil
}

// addDroppedLocked records lost messages that the store does not hold. The caller saves the document.
func (s *Stream) addDroppedLocked(lost storage.Range) {
	dropped := slices.Clone(s.droppedRanges())
	dropped.Add(lost)
	dropped = dropped[max(0, len(dropped)-maxDroppedRanges):]
	s.dropped.Store(&dropped)
}

func (s *Stream) droppedRanges() seqset.Set {
	if dropped := s.dropped.Load(); dropped != nil {
		return *dropped
	}
	return nil
}

// copyReader reads a stream for another replica or store. No copy can hold a lost message, and all copies must be
// equal, so it removes those that it meets from the stream. The stream must not be locked.
type copyReader struct {
	storage.Reader
	stream *Stream
	drop   func(context.Context, storage.Range) error
}

// moveReader returns the copyReader for a move to another store, which a follower makes too.
func (s *Stream) moveReader() copyReader {
	drop := func(ctx context.Context, lost storage.Range) error {
		err := s.dropLost(ctx, lost)
		if errors.Is(err, ErrFollowing) { // the leader drops what it cannot read either
			return s.replica.copier(s.replica.replicator.Ask).CheckReplaceable(ctx, lost)
		}
		return err
	}
	return copyReader{&s.store, s, drop}
}

// Read implements storage.Reader for queries of a range.
func (c copyReader) Read(ctx context.Context, q *storage.Query, f *storage.Frame) (err error) {
	var previous storage.Range
	for {
		if q.Reverse || q.Log != c.stream.id.Log(layout.Messages) {
			err = c.Reader.Read(ctx, q, f)
		} else {
			err = c.stream.reader.readRange(ctx, *q, f)
		}
		lost, ok := LostRange(err)
		if errors.Is(err, ErrUnavailable) {
			return c.stream.advised(err)
		}
		if !ok || lost == previous {
			return err
		}
		if failure := c.drop(ctx, lost); failure != nil {
			return fmt.Errorf("%w; removing them: %w", err, failure)
		}
		previous = lost
	}
}
