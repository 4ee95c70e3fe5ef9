package tiered

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	hoststore "github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

func TestAnIdleStoreResumesAfterItsOwnWriteHasFailed(t *testing.T) {
	virtually(t, func(t *testing.T) {
		d := faulty.New()
		r := newRig(t, small, onDisk(d))
		r.objects.intercept(refuse)
		r.fill(logA, 300)
		r.close()
		hosted, err := hoststore.Open(t.Context(), hoststore.Options{
			Name: "main", Driver: r.driver, Settings: r.parsedSettings(), Host: new(conformance.Host),
		})
		r.check(err)
		defer func() {
			_, err := hosted.Close(context.Background())
			r.check(err)
		}()

		d.Inject(faulty.Fault{Kind: faulty.Write})
		r.objects.intercept(nil)
		time.Sleep(time.Minute)
		if status := hosted.Status(); status.Phase != "offline" {
			t.Errorf("with a failing disk, the store is %s", status.Phase)
		}
		d.Heal()
		time.Sleep(time.Minute)
		status := hosted.Status()
		uploaded, _ := status.Remote.Held()
		if objects := status.Remote.Status(); status.Phase != "online" || objects.Failure != nil || uploaded == 0 {
			t.Errorf("the store is %s, and has uploaded %d records: %+v", status.Phase, uploaded, objects)
		}
	})
}

// flip damages every copy of a record of logA on a disk.
func (r *rig) flip(d *faulty.Disk, seq uint64) {
	for name := range d.Files() {
		if at := bytes.Index(d.Bytes(name), payload(logA, seq)); at >= 0 {
			r.check(d.Flip(name, int64(at), 1))
		}
	}
}

func (r *rig) repair(first, last uint64) storage.Op {
	records := slices.DeleteFunc(slices.Clone(r.model.Logs[logA].Records), func(record storage.Record) bool {
		return record.Seq < first || record.Seq > last
	})
	return storage.Op{Kind: storage.Repair, Log: logA, Records: records}
}

// blockedAt returns the first sequence of the damage that the status reports, or 0.
func (r *rig) blockedAt() uint64 {
	if damage, ok := errors.AsType[*storage.DamageError](r.Status().Blocked); ok {
		return damage.Range.First
	}
	return 0
}

func TestUploadsGoOnAsSoonAsTheDamageIsGone(t *testing.T) {
	for name, mend := range map[string]func(r *rig, seq uint64) storage.Op{
		"repaired": func(r *rig, seq uint64) storage.Op { return r.repair(seq, seq) },
		"removed":  func(_ *rig, seq uint64) storage.Op { return remove(logA, seq, seq) },
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				d, damaged := faulty.New(), []uint64{5, 10, 42}
				r := newRig(t, small, onDisk(d))
				r.objects.intercept(refuse)
				r.fill(logA, 300)
				r.restart() // the records leave the journal
				for _, seq := range damaged {
					r.flip(d, seq)
				}
				r.objects.intercept(nil)
				r.await("the report", func() bool { return r.blockedAt() != 0 })
				for range 300 {
					time.Sleep(r.tick)
					if r.blockedAt() != damaged[0] {
						t.Fatalf("while the damage lasts, the report is: %v", r.Status().Blocked)
					}
				}
				for _, seq := range damaged {
					if r.blockedAt() != seq {
						t.Fatalf("record %d is damaged, but the report is: %v", seq, r.Status().Blocked)
					}
					r.apply(mend(r, seq))
					time.Sleep(3 * r.tick)
				}
				if blocked := r.Status().Blocked; blocked != nil || r.held() < 200 {
					t.Errorf("%d records are uploaded, and the report is: %v", r.held(), blocked)
				}
				r.verify()
			})
		})
	}
}

func TestTheReportOfABlockedErasureEndsWithTheErasure(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := newRig(t, `"keep_local": 1`)
		r.fill(logA, 100)
		r.awaitUploads()
		r.check(r.objects.Delete(t.Context(), r.objects.keys("")[0]))
		r.apply(erase(logA, 2))
		r.await("the report", func() bool { return r.Status().Blocked != nil })
		r.apply(r.repair(1, 99))
		time.Sleep(3 * r.tick)
		if status := r.Status(); status.Erasing > 0 || status.Blocked != nil {
			t.Errorf("after the repair: %+v", status)
		}
		r.verify()
	})
}
