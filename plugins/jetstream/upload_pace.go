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
// uploads. So it waits for the uploads. Of the bytes that the server's other streams leave available, it leaves a
// quarter to their publishers. Only a writer that fits without any upload may use that quarter, as in any other store.

const (
	uploadPoll = 10 * time.Millisecond
	// uploadTimeout is how long a writer waits for uploads that make no room.
	uploadTimeout = 10 * time.Second
	// optionalUploadTimeout is that time for a writer that fits without uploads. The client of a restore waits only a
	// few seconds for each chunk.
	optionalUploadTimeout = time.Second
	// pacedBatch is about the most that a restore or a replica writes at once, in bytes.
	pacedBatch = 1 << 20
)

// uploader is the storage.Remote of a tiered store. No method blocks.
type uploader interface {
	// WatchRoom has the store upload more than keep_local asks for when the server is short of room.
	WatchRoom(read func() (free, limit int64))
	// Available returns the server's free bytes plus those that the store could upload, as of its last count. most is
	// how many of them it holds while its uploads keep up. ok is false if uploads are known to fail.
	Available() (bytes, most int64, ok bool)
	// MakeRoom has records uploaded until the server has so many free bytes.
	MakeRoom(free int64)
	// CheckUploads has the object store tried. passed reports whether it has worked since this call.
	CheckUploads() (passed func() bool)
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

// shareRoomWith lets a store know the server's room, and returns it. The result is nil unless it is open and tiered.
func (js *JetStream) shareRoomWith(name string) uploader {
	store := js.uploaderOf(name)
	if store != nil {
		store.WatchRoom(js.fileRoom)
	}
	return store
}

func (js *JetStream) fileRoom() (free, limit int64) {
	return js.localRoom(api.FileStorage), js.storageLimit(api.FileStorage)
}

// tieredRoom is how a tiered store stands with max_file, in bytes.
type tieredRoom struct {
	free      int64
	available int64 // free, and what uploads could add to it
	most      int64 // see uploader.Available
	canUpload bool
}

func roomOf(store uploader, free int64) tieredRoom {
	available, most, canUpload := store.Available()
	return tieredRoom{free: free, available: max(available, free), most: most, canUpload: canUpload}
}

// reserve returns what a writer leaves to the publishers of other streams.
func (r tieredRoom) reserve() int64 { return r.available / 4 }

// canMakeRoom reports whether uploads can make room for a batch beside the reserve.
func (r tieredRoom) canMakeRoom(batch int64) bool {
	return r.canUpload && r.reserve()+batch <= r.available
}

// uploadPacer paces one restore or copy.
type uploadPacer struct {
	js      *JetStream
	store   uploader
	fits    func() bool   // reports whether all that is left to write fits without uploads
	checked func() bool   // see uploader.CheckUploads; nil until the writer depends on uploads
	stall   time.Duration // its longest wait without progress; after one timeout it waits no more
}

// wait returns when a batch of some bytes may be written. It fails if there is no room, and uploads do not change that.
func (p *uploadPacer) wait(ctx context.Context, bytes int64) error {
	js := p.js
	mostFree, progressAt := int64(math.MinInt64), js.Clock.Now()
	for {
		room, fits := roomOf(p.store, js.localRoom(api.FileStorage)), p.fits()
		needed := room.reserve() + bytes
		if !fits {
			// If the uploads stop, the writer has taken little more than it would keep anyway.
			needed = max(needed, room.available-room.most)
		}
		mayWrite := fits || p.uploadsWork()
		switch {
		case mayWrite && room.free >= needed:
			return nil
		case fits && (p.stall > optionalUploadTimeout || !room.canMakeRoom(bytes)):
			// Waiting would make no more room, and none is needed.
			return nil
		case p.stall > uploadTimeout:
			return api.ErrInsufficientResources
		case room.free > mostFree:
			mostFree = room.free
			progressAt = js.Clock.Now()
		default:
			p.stall = max(p.stall, js.Clock.Now().Sub(progressAt))
		}
		if mayWrite && room.canMakeRoom(bytes) {
			p.store.MakeRoom(needed)
		}
		if !wait.SleepOn(ctx, js.Clock, uploadPoll) {
			return ctx.Err()
		}
	}
}

// uploadsWork reports whether the object store has worked since the first call. An idle store notices an outage late.
func (p *uploadPacer) uploadsWork() bool {
	if p.checked == nil {
		p.checked = p.store.CheckUploads()
	}
	return p.checked()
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
