package crashtest

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

// countUnsyncedSwitches counts the first groups of journal files that were written while another file was unsynced.
func countUnsyncedSwitches(d *faulty.Disk) (count int) {
	unsynced := "" // the file of the last group, until it is synced
	for _, op := range d.History() {
		switch {
		case !strings.HasSuffix(op.Name, ".journal"):
		case op.Kind == faulty.Sync && op.Name == unsynced:
			unsynced = ""
		case op.Kind == faulty.Write && op.Offset >= journal.Page:
			if op.Offset == journal.Page && unsynced != "" && unsynced != op.Name {
				count++
			}
			unsynced = op.Name
		}
	}
	return count
}

// slowJournal is a disk on which some syncs of the journal take virtual time, so commits go on until they have to wait.
// Such a sync takes effect at its beginning or at its end.
type slowJournal struct{ disk.Disk }

func (d slowJournal) Open(name string, mode disk.Mode) (disk.File, error) {
	f, err := d.Disk.Open(name, mode)
	if err != nil || !strings.HasSuffix(name, ".journal") {
		return f, err
	}
	return slowFile{f}, nil
}

type slowFile struct{ disk.File }

func (f slowFile) Sync() error {
	switch rand.IntN(4) {
	case 0:
		time.Sleep(time.Millisecond)
	case 1:
		defer time.Sleep(time.Millisecond)
	}
	return f.File.Sync()
}

// skippedSyncs is a disk that does not sync a journal file if skip accepts the last write to it.
type skippedSyncs struct {
	disk.Disk
	skip func(p []byte, offset int64) bool
}

func (d skippedSyncs) Open(name string, mode disk.Mode) (disk.File, error) {
	f, err := d.Disk.Open(name, mode)
	if err != nil || !strings.HasSuffix(name, ".journal") {
		return f, err
	}
	return &skippingFile{File: f, skip: d.skip}, nil
}

type skippingFile struct {
	disk.File
	skip     func(p []byte, offset int64) bool
	skipping atomic.Bool
}

func (f *skippingFile) WriteAt(p []byte, offset int64) (int, error) {
	f.skipping.Store(f.skip(p, offset))
	return f.File.WriteAt(p, offset)
}

func (f *skippingFile) Sync() error {
	if f.skipping.Load() {
		return nil
	}
	return f.File.Sync()
}

func TestFindsMistakesOfTheFileSwitch(t *testing.T) {
	t.Parallel()
	const atEntry, atOffsetOfKind, kindSwitch = 40, 12, 2
	for name, skip := range map[string]func(p []byte, offset int64) bool{
		"the previous file is not synced": func(p []byte, _ int64) bool {
			return len(p) == journal.Page && string(p[8:atOffsetOfKind]) == "TGRP" && p[atOffsetOfKind] == kindSwitch
		},
		"the header of the next file is not synced": func(p []byte, offset int64) bool {
			return offset == 0 && p[atEntry] > 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			open := syncingEvery(tiny, time.Hour)
			finds(t, Check{
				Open: open, Batches: 200, Every: 5, Losses: 1, SyncInterval: time.Hour,
				Work: func(d disk.Disk) (storage.Store, storage.Opening, error) { return open(skippedSyncs{d, skip}) },
			})
		})
	}
}
