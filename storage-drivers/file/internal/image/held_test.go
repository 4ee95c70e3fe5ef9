package image

import (
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// interruptedDisk calls a function when the next file is opened.
type interruptedDisk struct {
	disk.Disk
	onOpen func()
}

func (d *interruptedDisk) Open(name string, mode disk.Mode) (disk.File, error) {
	if call := d.onOpen; call != nil {
		d.onOpen = nil
		call()
	}
	return d.Disk.Open(name, mode)
}

// Bytes that nobody will write must not count against the memory limit, or they add up until Throttle never returns.
func TestLogDroppedDuringACheckpointHoldsNoMemory(t *testing.T) {
	t.Parallel()
	d := &interruptedDisk{Disk: faulty.New()}
	im := New(theSettings, files(t, d))
	im.apply(t, storage.Op{Kind: storage.Create, Log: logA}, records(1, 10, 100))
	d.onOpen = func() { im.apply(t, records(11, 20, 100), storage.Op{Kind: storage.Drop, Log: logA}) }
	checkpointed(t, im)
	if held := im.Unwritten(); held != 0 {
		t.Errorf("%d bytes still count as unwritten", held)
	}
}
