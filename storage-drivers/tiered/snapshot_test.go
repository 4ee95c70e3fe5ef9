package tiered

import (
	"errors"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

func TestASnapshotWhoseObjectsAreAllDeletedOpensWithDamage(t *testing.T) {
	virtually(t, func(t *testing.T) {
		d := faulty.New()
		r := filled(t, onDisk(d))
		r.close()
		snapshot := d.Crash(faulty.LoseNothing())
		r.open()
		r.dropAll()
		r.await("no objects", func() bool { return len(r.objects.keys("")) == 0 })
		time.Sleep(5 * time.Minute)
		r.close()
		onDisk(snapshot)(r)
		r.open()
		if damage, ok := errors.AsType[*storage.DamageError](r.readOne(logA, 1)); !ok || !damage.Missing {
			t.Errorf("damage %v", damage)
		}
	})
}
