package wasm

import (
	"testing"
	"unsafe"

	"github.com/trellismq/trellis/sdk/storage"
)

// The Go template copies its list of records for each removal, and many copies exist before the first is collected.
func TestAStoreFullOfTinyMessagesHasRoomForCopiesOfItsList(t *testing.T) {
	t.Parallel()
	const limit, initial, copies = 64 << 20, 5 << 20, 16
	tiny := storage.Op{Kind: storage.Append, Records: []storage.Record{{Payload: []byte("x")}}}
	records := newMemoryUsage(limit, initial).capacity / addedMemory(&tiny)
	if list := records * int64(unsafe.Sizeof(storage.Record{})); copies*list > limit-initial {
		t.Errorf("%d copies of a list of %d records take %d bytes", copies, records, copies*list)
	}
}
