package storeio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/sdk/storage"
)

// Handle is a stream's current session. Read and Sync are safe for concurrent use, also with Switch. Everything else
// requires the stream's lock, or that the stream has stopped.
type Handle struct {
	Session
	// OnMissingLog is called when a read finds that its log does not exist.
	OnMissingLog func()
	Losses       Losses
	Replicated   bool // other servers may have copies of the messages

	mu    sync.Mutex      // guards users, and Store against Switch; never held during a call of the store
	users *sync.WaitGroup // the calls of Read and Sync in the current session; nil before the first
}

// acquire returns the current store. The caller calls Done when it no longer uses it.
func (h *Handle) acquire() (storage.Store, *sync.WaitGroup) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.users == nil {
		h.users = new(sync.WaitGroup)
	}
	h.users.Add(1)
	return h.Store, h.users
}

// switched reports whether the session that acquire has returned users for was replaced.
func (h *Handle) switched(users *sync.WaitGroup) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.users != users
}

// Read implements storage.Reader. It has Losses classify the failures of the message log.
func (h *Handle) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	store, users := h.acquire()
	defer users.Done()
	err := store.Read(ctx, q, f)
	if err != nil && h.switched(users) { // the failure says nothing about the present store
		return h.Read(ctx, q, f)
	}
	if err == nil && !h.Losses.Any() {
		return nil
	}
	_, log := layout.SplitLogID(q.Log)
	switch {
	case err == nil:
		if log == layout.Messages && q.Fields == storage.AllFields { // only then are the checksums verified
			for i := range f.Records {
				h.Losses.Forget(seqset.One(f.Records[i].Seq))
			}
		}
		return nil
	case errors.Is(err, storage.ErrNoLog):
		h.OnMissingLog()
	case hasGivenUp(ctx), errors.Is(err, storage.ErrWaitDeclined):
	case errors.Is(err, storage.ErrClosed):
	case log == layout.Messages:
		return h.Losses.Classify(h.failure(q, err))
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// hasGivenUp reports whether a reader no longer waits, which says nothing about the store. A socket or a plugin can
// notice a deadline before the context does.
func hasGivenUp(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() != nil || limited && !time.Now().Before(deadline)
}

// maxSuspects bounds the sequences that are read again after a failure that names no messages.
const maxSuspects = 256

func (h *Handle) failure(q *storage.Query, err error) Failure {
	asked := storage.Range{First: max(q.From, 1), Last: cmp.Or(q.To, storage.MaxSequence)}
	if len(q.Seqs) > 0 {
		asked = storage.Range{First: q.Seqs[0], Last: slices.Max(q.Seqs)}
	}
	f := Failure{Err: err, EveryCopy: !h.Replicated || errors.Is(err, ErrNoGoodCopy)}
	damage, ok := errors.AsType[*storage.DamageError](err)
	if !ok || damage.Range.First == 0 {
		f.Range = storage.Range{First: asked.First, Last: min(asked.Last, asked.First+maxSuspects-1)}
		f.Exact = !ok && f.EveryCopy && len(q.Seqs) <= 1 && asked.First == asked.Last &&
			h.Losses.Declared().Covers(asked)
		return f
	}
	f.Exact = true
	f.Range = storage.Range{First: damage.Range.First, Last: min(damage.Range.Last, storage.MaxSequence)}
	if f.Range.Contains(asked.First) {
		f.Range.First = asked.First
	}
	return f
}

// Sync waits until the store has written all batches.
func (h *Handle) Sync(ctx context.Context) error {
	store, users := h.acquire()
	defer users.Done()
	return store.Sync(ctx)
}

// Switch replaces the session. Calls in progress go on in the former one, which must stay intact until drain, which
// waits for them, has returned.
func (h *Handle) Switch(to Session) (drain func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	former := cmp.Or(h.users, new(sync.WaitGroup))
	h.users = nil
	h.Session = to
	return former.Wait
}
