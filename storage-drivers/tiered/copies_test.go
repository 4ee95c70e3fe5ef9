package tiered

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

func TestACopyOfTheDirectoryLeavesTheObjectsOfTheOriginalAlone(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	original := filled(t, onDirectory(filepath.Join(root, "original")))
	prefix := original.Status().Prefix
	original.close()
	before := original.objects.snapshot()
	original.check(os.CopyFS(filepath.Join(root, "copy"), os.DirFS(original.dir)))
	copied := newRig(t, small, func(r *rig) {
		r.objects = original.objects
		r.model = original.model.Clone()
	}, onDirectory(filepath.Join(root, "copy")))
	copied.apply(storage.Op{Kind: storage.Drop, Log: logB}, erase(logA, 9))
	copied.fill(logA, 100)
	copied.await("its own objects", func() bool {
		return copied.Status().Prefix != prefix && copied.Status().Borrowed == 0
	})
	after := original.objects.snapshot()
	maps.DeleteFunc(after, func(key string, _ []byte) bool { return !strings.HasPrefix(key, prefix) })
	if !reflect.DeepEqual(before, after) {
		t.Fatalf("the copy has changed the original's objects")
	}
	original.open()
	original.verify()
	original.apply(storage.Op{Kind: storage.Drop, Log: logA}, storage.Op{Kind: storage.Drop, Log: logB})
	original.await("the deletions", func() bool { return len(original.objects.keys(prefix)) == 0 })
	copied.restart()
	copied.verify()
}

// The clone of a disk has the same files in the same place. Only the owner object tells that it is out of date.
func TestAnOlderCloneLeavesTheObjectsOfTheOriginalAlone(t *testing.T) {
	virtually(t, func(t *testing.T) {
		d := faulty.New()
		original := filled(t, func(r *rig) { r.useDisk(file.Driver{Disk: d}) })
		prefix := original.Status().Prefix
		original.close()
		snapshot := d.Crash(faulty.LoseNothing())
		original.open()
		time.Sleep(5 * time.Second)
		clone := newRig(t, small, func(r *rig) {
			r.objects = original.objects
			r.model = original.model.Clone()
			r.useDisk(file.Driver{Disk: snapshot})
		})
		clone.apply(storage.Op{Kind: storage.Drop, Log: logA})
		time.Sleep(2 * time.Minute)
		if clone.Status().Prefix == prefix || clone.Status().Borrowed > 0 || original.Status().Prefix != prefix {
			t.Errorf("clone %+v, original %+v", clone.Status(), original.Status())
		}
		original.verify()
		clone.verify()
	})
}

// reboot makes the next start of a rig have another mount.
func (r *rig) reboot(mount string) { r.driver.mountOf = func(string) string { return mount } }

// onDisk prepares a rig that runs on a simulated disk.
func onDisk(d *faulty.Disk) func(*rig) { return func(r *rig) { r.useDisk(file.Driver{Disk: d}) } }

// clone starts a store on a block-level clone of the rig's disk, as if on another machine.
func (r *rig) clone(snapshot *faulty.Disk) *rig {
	return newRig(r.t, r.settings, func(c *rig) {
		c.objects = r.objects
		c.model = r.model.Clone()
	}, onDisk(snapshot), func(c *rig) { c.reboot("clone") })
}

func (r *rig) dropAll() {
	r.apply(storage.Op{Kind: storage.Drop, Log: logA}, storage.Op{Kind: storage.Drop, Log: logB})
}

func TestAFreshCloneAndItsRunningOriginalLoseNothing(t *testing.T) {
	for _, deleting := range []string{"clone", "original"} {
		t.Run(deleting+" deletes", func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				d := faulty.New()
				original := filled(t, onDisk(d))
				time.Sleep(time.Minute)
				deleter := original.clone(d.Crash(faulty.LoseNothing()))
				keeper := original
				if deleting == "original" {
					deleter, keeper = keeper, deleter
					time.Sleep(2 * time.Second)
				}
				deleter.dropAll()
				deleter.fill(logA, 200)
				time.Sleep(2 * time.Minute)
				for _, r := range []*rig{deleter, keeper} {
					r.restart()
					r.verify()
				}
				if a, b := deleter.Status(), keeper.Status(); a.Prefix == b.Prefix || a.Borrowed+b.Borrowed > 0 {
					t.Errorf("the stores still share objects: %+v, %+v", a, b)
				}
			})
		})
	}
}

func TestAFreshCloneSparesTheObjectsOfAStoppedOriginal(t *testing.T) {
	virtually(t, func(t *testing.T) {
		d := faulty.New()
		original := filled(t, onDisk(d))
		prefix := original.Status().Prefix
		original.close()
		clone := original.clone(d.Crash(faulty.LoseNothing()))
		clone.dropAll()
		time.Sleep(time.Minute)
		clone.restart()
		time.Sleep(20 * time.Minute)
		if status := clone.Status(); status.Retained == 0 || status.Retained != status.Objects {
			t.Errorf("status %+v", status)
		}
		original.open()
		time.Sleep(time.Minute)
		clone.settings += `, "clone_grace": "10m"`
		clone.restart()
		time.Sleep(11 * time.Minute)
		if left := original.objects.keys(prefix); len(left) > 0 {
			t.Errorf("%d objects remain under the first prefix", len(left))
		}
		original.restart()
		original.verify()
	})
}

func TestACloneSparesTheUploadThatItsOriginalConfirmsLater(t *testing.T) {
	virtually(t, func(t *testing.T) {
		d := faulty.New()
		original := filled(t, onDisk(d))
		time.Sleep(time.Minute)
		snapshots := make(chan *faulty.Disk, 1)
		original.objects.intercept(func(_ context.Context, kind request, key string) error {
			if kind == putRequest && !isOwner(key) {
				original.objects.intercept(nil)
				select {
				case snapshots <- d.Crash(faulty.LoseNothing()):
				default:
				}
			}
			return nil
		})
		original.fill(logA, 100)
		original.awaitUploads()
		original.close()
		clone := original.clone(<-snapshots)
		time.Sleep(10 * time.Minute)
		clone.verify()
		original.open()
		original.verify()
	})
}

func TestRebootsDelayDeletionsOnlyOnce(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		prefix := r.Status().Prefix
		r.settings += `, "clone_grace": "10m"`
		r.reboot("second")
		r.restart()
		r.dropAll()
		time.Sleep(6 * time.Minute)
		if len(r.objects.keys(prefix)) == 0 {
			t.Fatal("the objects were deleted within the grace period")
		}
		r.reboot("third")
		r.restart()
		time.Sleep(5 * time.Minute)
		if left := r.objects.keys(prefix); len(left) > 0 {
			t.Errorf("%d objects remain", len(left))
		}
		r.fill(logA, 300)
		r.awaitUploads()
		r.apply(storage.Op{Kind: storage.Drop, Log: logA})
		time.Sleep(10 * time.Second)
		if left := r.objects.keys(prefix); len(left) > 0 {
			t.Errorf("%d objects from after the reboot remain", len(left))
		}
	})
}

func TestTheOriginalDeletesNothingUntilACopyHasItsOwnObjects(t *testing.T) {
	virtually(t, func(t *testing.T) {
		d := faulty.New()
		original := filled(t, onDisk(d))
		prefix := original.Status().Prefix
		original.close()
		snapshot := d.Crash(faulty.LoseNothing())
		original.open()
		time.Sleep(5 * time.Second)
		original.objects.intercept(func(_ context.Context, kind request, key string) error {
			if kind == putRequest && !isOwner(key) {
				return errRefused
			}
			return nil
		})
		copied := original.clone(snapshot)
		time.Sleep(5 * time.Second)
		copied.close()
		original.dropAll()
		time.Sleep(10 * time.Minute)
		if len(original.objects.keys(prefix)) == 0 {
			t.Fatal("the original has deleted objects that the copy needs")
		}
		original.objects.intercept(nil)
		copied.open()
		original.await("the deletions", func() bool { return len(original.objects.keys(prefix)) == 0 })
		copied.restart()
		copied.verify()
		if _, found := original.objects.snapshot()[leaseKey(prefix)]; found {
			t.Error("the lease remains")
		}
	})
}

func TestAStoreThatSharesItsFilesByHardLinksIsRefused(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("NOT TESTED: hard links are recognised only on Linux")
	}
	r := newRig(t, small, onDirectory(t.TempDir()))
	r.close()
	link := filepath.Join(t.TempDir(), "checkpoint.1")
	r.check(os.Link(filepath.Join(r.dir, "checkpoint.1"), link))
	_, _, err := r.driver.Open(t.Context(), r.parsedSettings(), new(conformance.Host))
	if err == nil || !strings.Contains(err.Error(), "hard link") {
		t.Fatalf("opening: %v", err)
	}
	r.check(os.Remove(link))
	r.open()
}
