package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// TieringPolicy selects the streams whose messages a store may move to an object store.
type TieringPolicy interface {
	// StaysLocal reports whether a stream holds state that must stay on the local disk.
	StaysLocal(Name) bool
}

// A start reads the messages that the checkpoint log does not cover. So that it needs no object store, a stream lets
// its store upload only covered messages.

// setUploadGateLocked installs the stream's gate in its store, if that uploads messages.
func (s *Stream) setUploadGateLocked() {
	objects, log := s.store.objects, s.id.Log(layout.Messages)
	if objects == nil {
		return
	}
	if policy := s.engine.tiering; policy != nil && policy.StaysLocal(s.name) {
		objects.KeepLocal(log)
	} else {
		objects.SetUploadGate(log, s.coverForUpload)
	}
	s.store.removeGate = func() { objects.SetUploadGate(log, nil) }
}

// coverForUpload is the stream's storage.UploadGate. It writes a checkpoint of all messages. A follower can only add
// that to the leader's next batch, and so answers with what is covered now.
func (s *Stream) coverForUpload(ctx context.Context) uint64 {
	k := &s.checkpoints
	s.mu.Lock()
	if s.mover.final {
		s.mu.Unlock()
		return 0
	}
	if k.phase == checkpointsDisabled || s.replica != nil && s.replica.divergence == incomplete {
		s.mu.Unlock()
		return storage.MaxSequence // no checkpoint will come, and a copy may be larger than the disk
	}
	if k.phase == checkpointsNone && s.stopped == nil {
		k.phase = checkpointsPlacing
		s.mu.Unlock()
		s.placeCheckpoints()
		s.mu.Lock()
	}
	if k.log.Covered() < s.state.Last {
		k.log.RequestChunk()
		if s.stopped == nil {
			s.writer.batchLocked()
			s.writer.submitLocked()
		}
	}
	covered := k.log.Covered()
	waiter := s.writer.queue.Watch(s.writer.lastAccepted)
	s.mu.Unlock()
	if covered == 0 || waiter.Wait(ctx, &s.store) != nil {
		return 0
	}
	return covered - 1 // a start verifies the checkpoint with its last message
}

// holdsUpUploads reports whether a loaded replica has messages that its store may not upload yet. A follower has no
// other occasion to cover them unless batches follow.
func (r *Replica) holdsUpUploads() bool {
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store.remote && s.checkpoints.dueLocked(checkpoint.Restart)
}

// withoutDownloads returns a context in which a read that needs an object store fails with storage.ErrRemote.
func withoutDownloads(ctx context.Context) context.Context {
	return storage.WithDownloadHook(ctx, func(<-chan struct{}) error { return storage.ErrRemote })
}

// skipUploaded returns the sequence from which to read messages, given the one that the checkpoint asks for. It skips
// the message that would only verify the checkpoint if that needs a download, and reads just its time.
func (l *loader) skipUploaded(ctx context.Context, from uint64) (uint64, error) {
	s := l.stream
	if !s.store.remote || from > l.state.Last {
		return from, nil
	}
	var f storage.Frame
	q := storage.Query{Log: s.id.Log(layout.Messages), From: from, To: from, Fields: storage.AllFields}
	if err := s.store.Read(withoutDownloads(ctx), &q, &f); !errors.Is(err, storage.ErrRemote) {
		return from, nil
	}
	q.Fields = 0
	q.TimesOnly = true
	err := s.store.Read(ctx, &q, &f)
	if err == nil && len(f.Records) > 0 {
		l.state.LastTime = f.Records[0].Time
	}
	return from + 1, err
}

// loadStopped loads all but the index of a stream with unavailable messages that no usable checkpoint
// covers. The stream then refuses reads and writes with the cause, until its recovery can load it.
func (s *Stream) loadStopped(ctx context.Context, cause error) error {
	l := loader{stream: s, contents: newContents(s)}
	if err := l.readDocument(ctx); err != nil {
		return err
	}
	messages, err := s.store.logState(ctx, s, layout.Messages)
	if err != nil {
		return err
	}
	if err := l.readMetadata(ctx); err != nil {
		return err
	}
	l.index.Fail(cause)
	l.state.First = messages.First
	l.state.Last = messages.Last
	l.state.Messages = messages.Count
	l.state.Bytes = messages.Bytes + messages.Count*uint64(l.settings.Overhead)
	consumers := s.consumers.read(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = fmt.Errorf("%w: %w", ErrStopped, cause)
	return s.installLocked(&l, consumers)
}
