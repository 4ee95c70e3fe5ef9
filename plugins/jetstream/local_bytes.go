package jetstream

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// The server's local bytes are what max_file and max_mem limit: the bytes of all its copies of streams, whether it
// leads them or not, less the messages that tiered stores have uploaded.

// storageLimit returns the server's limit for a storage type, which is negative if there is none.
func (js *JetStream) storageLimit(storage api.Storage) int64 {
	if storage == api.MemoryStorage {
		return js.settings.Load().MaxMemory
	}
	return js.settings.Load().MaxFile
}

// storageOption returns the name of the configuration option that sets storageLimit.
func storageOption(storage api.Storage) string {
	if storage == api.MemoryStorage {
		return "max_mem"
	}
	return "max_file"
}

// storageLongOption is storageOption in the spelling that the manual uses.
func storageLongOption(storage api.Storage) string {
	if storage == api.MemoryStorage {
		return "max_memory_store"
	}
	return "max_file_store"
}

// storageAdvice says how to make room.
func storageAdvice(storage api.Storage) string {
	return "Purge or delete streams, give them a `max_bytes` or `max_age`, move some to another server, or raise `" +
		storageLongOption(storage) + "`."
}

// storageFull reports whether the local bytes of a storage type, plus extra bytes, exceed the server's limit.
func (js *JetStream) storageFull(storage api.Storage, extra int64) bool {
	limit := js.storageLimit(storage)
	return limit >= 0 && js.streamBytes[storage].Load()+extra > limit && js.localBytes(storage)+extra > limit
}

func (js *JetStream) localBytes(storage api.Storage) int64 {
	return max(js.streamBytes[storage].Load()-js.uploadedBytes(storage), 0)
}

// localRoom returns by how much the local bytes may grow. It is negative if they exceed the limit.
func (js *JetStream) localRoom(storage api.Storage) int64 {
	limit := js.storageLimit(storage)
	if limit < 0 {
		return math.MaxInt64
	}
	return limit - js.localBytes(storage)
}

// uploadedBytes returns the bytes of a storage type that are in object stores.
func (js *JetStream) uploadedBytes(storage api.Storage) int64 {
	if storage != api.FileStorage || js.Remote == nil {
		return 0
	}
	messages, size := js.Remote()
	return int64(size + messages*fileOverhead)
}

func (js *JetStream) describeFull(storage api.Storage) string {
	return fmt.Sprintf("streams hold %d bytes, more than %s allows", js.localBytes(storage), storageOption(storage))
}

// noteStorageFull counts a message that a stream refuses, and logs a warning at most once a minute.
func (js *JetStream) noteStorageFull(c *api.StreamConfig) {
	js.refusals.add(c)
	storage := c.Storage
	if minute := js.Clock.Now().Truncate(time.Minute).Unix(); js.fullLoggedAt[storage].Swap(minute) != minute {
		js.Log.Warn("JetStream refuses messages", "reason", js.describeFull(storage))
	}
}

// downloads are the moves out of tiered stores that are in progress. Each makes uploaded bytes local at its end.
type downloads struct {
	mu       sync.Mutex
	byStream map[*engine.Stream]int64
}

// downloadError means that the uploaded messages of a move do not fit into max_file.
type downloadError struct{ needed, room int64 }

func (e downloadError) Error() string {
	return fmt.Sprintf("the move would bring %s back from the object store, but max_file has room for %s: "+
		"remove messages, or raise max_file",
		bytesize.Format(uint64(e.needed)), bytesize.Format(uint64(max(e.room, 0))))
}

func (downloadError) Unwrap() error { return storage.ErrFull }

// checkDownload returns an error if max_file has no room for uploaded bytes, beside those that others have reserved.
func (js *JetStream) checkDownload(uploaded, reserved int64) error {
	if room := js.localRoom(api.FileStorage) - reserved; uploaded > 0 && uploaded > room {
		return downloadError{uploaded, room}
	}
	return nil
}

func (d *downloads) reservedLocked(except *engine.Stream) (bytes int64) {
	for e, reserved := range d.byStream {
		if e != except {
			bytes += reserved
		}
	}
	return bytes
}

// reserveDownload keeps other moves from counting on the room for a stream's uploaded bytes. 0 ends that.
func (js *JetStream) reserveDownload(e *engine.Stream, kind api.Storage, uploaded int64) error {
	d := &js.downloads
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byStream, e)
	if uploaded == 0 || kind != api.FileStorage {
		return nil
	}
	if err := js.checkDownload(uploaded, d.reservedLocked(e)); err != nil {
		return err
	}
	if d.byStream == nil {
		d.byStream = make(map[*engine.Stream]int64)
	}
	d.byStream[e] = uploaded
	return nil
}

// checkRoomForMove returns an error if this server's copy of a stream does not fit into the store of a configuration.
func (js *JetStream) checkRoomForMove(e *engine.Stream, next *api.StreamConfig) error {
	to := js.engineSettings(next).Store
	staysOnThisServer := js.stores != nil && js.stores.Store(to) != nil
	if next.Storage != api.FileStorage || !staysOnThisServer || js.stores.Tiered(to) {
		return nil
	}
	uploaded := e.Uploaded()
	js.downloads.mu.Lock()
	defer js.downloads.mu.Unlock()
	return js.checkDownload(uploaded, js.downloads.reservedLocked(e))
}
