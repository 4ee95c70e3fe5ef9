package jetstream

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A restore or a replica that catches up may write more than max_file into a tiered store, and faster than that
// uploads. So it waits for the uploads, and leaves the last quarter of max_file to the publishers of other streams.
// Only a writer that fits without any upload may use that quarter, as it may in any other store.

const (
	uploadPoll = 10 * time.Millisecond
	// uploadPatience is how long a writer waits for uploads that make no room.
	uploadPatience = 10 * time.Second
)

// uploader is the storage.Remote of a tiered store.
type uploader interface {
	// Uploading reports whether local records are due for upload, and nothing is known to prevent that.
	Uploading() bool
	// UploadsAfter returns how many more bytes the store takes before it uploads any. ok is false if uploads are known
	// to fail.
	UploadsAfter() (bytes int64, ok bool)
}

// uploaderOf returns nil unless a store is open and tiered.
func (js *JetStream) uploaderOf(store string) uploader {
	if js.stores == nil {
		return nil
	}
	opened := js.stores.Store(store)
	if opened == nil {
		return nil
	}
	u, _ := opened.Status().Remote.(uploader)
	return u
}

func (js *JetStream) roomForPublishers() int64 { return js.storageLimit(api.FileStorage) / 4 }

// uploadPacer paces one writer.
type uploadPacer struct {
	js      *JetStream
	store   uploader
	fits    func() bool // reports whether all that is left to write fits without uploads
	stalled bool        // its patience has run out once, so it waits no more
}

// wait returns when a batch of some bytes may be written. It fails if there is no room, and uploads do not change that.
func (p *uploadPacer) wait(ctx context.Context, bytes int64) error {
	js := p.js
	most, progressAt := int64(math.MinInt64), js.Clock.Now()
	// The store notices a moment after a write that uploads are due, so the first answer does not count.
	for isFirst := true; ; isFirst = false {
		room := js.localRoom(api.FileStorage)
		switch {
		case room-bytes >= max(js.roomForPublishers(), 0):
			return nil
		case p.fits() && (p.stalled || !isFirst && !p.store.Uploading()):
			// Waiting would make no more room, and none is needed.
			return nil
		case p.stalled:
			return api.ErrInsufficientResources
		case room > most:
			most = room
			progressAt = js.Clock.Now()
		case js.Clock.Now().Sub(progressAt) > uploadPatience:
			p.stalled = true
		}
		if !wait.SleepOn(ctx, js.Clock, uploadPoll) {
			return ctx.Err()
		}
	}
}

// tieredRestore counts a stream in the server's bytes while it is loaded, since its uploads are subtracted from those.
type tieredRestore struct {
	account *account
	config  *api.StreamConfig

	mu       sync.Mutex
	counted  int64
	released bool // a batch may still be under way after a failure
}

// admit checks the limits, of which the pacer has usually kept that of the server.
func (r *tieredRestore) admit(size, held int64) error {
	if r.account.js.storageFull(api.FileStorage, 0) {
		return api.ErrInsufficientResources
	}
	if err := r.account.checkUsage(r.config, held+size); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.released {
		r.countLocked(held + size)
	}
	return nil
}

func (r *tieredRestore) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.released = true
	r.countLocked(0)
}

func (r *tieredRestore) countLocked(bytes int64) {
	r.account.js.streamBytes[api.FileStorage].Add(bytes - r.counted)
	r.counted = bytes
}
