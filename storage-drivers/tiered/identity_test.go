package tiered

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
)

// swap replaces all objects, and returns the earlier ones.
func (b *fakeBucket) swap(objects map[string][]byte) map[string][]byte {
	before := b.snapshot()
	b.locked(func() { b.objects = objects })
	return before
}

func TestTheWrongBucketStopsTheStartUntilItIsAccepted(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		prefix := r.Status().Prefix
		r.close()
		r.objects.swap(map[string][]byte{})
		for _, dir := range []string{"a copy", r.dir} {
			r.dir = dir
			_, _, err := r.driver.Open(t.Context(), r.parsedSettings(), new(conformance.Host))
			if !errors.Is(err, errWrongBucket) || !strings.Contains(err.Error(), prefix+ownerName) {
				t.Fatalf("opening %s: %v", dir, err)
			}
		}
		r.objects.swap(map[string][]byte{prefix + ownerName: []byte("\ufeffaccept\r\n")})
		r.open()
		if damage, ok := errors.AsType[*storage.DamageError](r.readOne(logA, 1)); !ok || !damage.Missing {
			t.Errorf("damage %v", damage)
		}
		r.fill(logA, 100)
		r.awaitUploads()
		r.check(r.readOne(logA, 301))
		if status := r.Status(); status.Prefix != prefix || status.Failure != nil {
			t.Errorf("status %+v", status)
		}
	})
}

func TestWrongAnswersAfterTheStartAreAnOutage(t *testing.T) {
	for name, page := range map[string][]byte{
		"another bucket": nil, "a maintenance page": bytes.Repeat([]byte("<p>Back soon</p>"), 4000),
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				r := filled(t)
				r.objects.intercept(refuse)
				r.restart()
				wrong := map[string][]byte{}
				for key := range r.objects.snapshot() {
					if page != nil {
						wrong[key] = page
					}
				}
				right := r.objects.swap(wrong)
				before := r.Status()
				r.objects.intercept(nil)
				r.fill(logA, 100)
				r.apply(storage.Op{Kind: storage.Drop, Log: logB})
				time.Sleep(2 * time.Minute)
				if err := r.readOne(logA, 1); !errors.Is(err, storage.ErrRemote) {
					t.Errorf("reading: %v", err)
				}
				if s := r.Status(); s.Failure == nil || s.Puts+s.Deletes > 0 || s.Prefix != before.Prefix {
					t.Errorf("status %+v", s)
				}
				r.objects.swap(right)
				r.verify()
				r.awaitUploads()
				r.await("the end of the report", func() bool { return r.Status().Failure == nil })
			})
		})
	}
}

// afterEach changes the bucket after each request of a kind for an object with records.
func (b *fakeBucket) afterEach(kind request, change func(key string)) {
	b.locked(func() {
		b.after = func(_ context.Context, served request, key string) error {
			if served == kind && !isOwner(key) {
				b.locked(func() { change(key) })
			}
			return nil
		}
	})
}

func TestRecordsStayLocalUntilTheirObjectIsReadBack(t *testing.T) {
	for name, spoil := range map[string]func(b *fakeBucket, key string){
		"dropped":   func(b *fakeBucket, key string) { delete(b.objects, key) },
		"truncated": func(b *fakeBucket, key string) { b.objects[key] = b.objects[key][:len(b.objects[key])-1] },
		"changed":   func(b *fakeBucket, key string) { b.objects[key][100] ^= 1 },
		"misrouted": func(b *fakeBucket, key string) { b.objects = map[string][]byte{key: b.objects[key]} },
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				r := newRig(t, `"keep_local": 1`)
				r.objects.afterEach(putRequest, func(key string) { spoil(r.objects, key) })
				r.fill(logA, 100)
				time.Sleep(time.Minute)
				if r.held() > 0 {
					t.Errorf("%d records have left the local store", r.held())
				}
				r.await("the report", func() bool { return r.Status().Failure != nil })
				r.objects.afterEach(putRequest, func(string) {})
				r.awaitUploads()
				r.verify()
			})
		})
	}
}

func TestAnErasureLastsUntilTheObjectIsGone(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		saved := r.objects.snapshot()
		r.objects.afterEach(deleteRequest, func(key string) { r.objects.objects[key] = saved[key] })
		r.apply(erase(logA, 7))
		time.Sleep(time.Minute)
		if status := r.Status(); status.Erasing != 1 || status.Failure == nil {
			t.Errorf("status %+v", status)
		}
		r.objects.afterEach(deleteRequest, func(string) {})
		r.await("the erasure", func() bool { return !r.objects.holds(payload(logA, 7)[20:180]) })
	})
}

func TestUnreadableLeasesStopDeletions(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		r.check(r.objects.Put(t.Context(), leaseKey(r.Status().Prefix), []byte("<p>Back soon</p>")))
		r.dropAll()
		time.Sleep(time.Minute)
		if deletes := r.objects.count(deleteRequest); deletes > 0 {
			t.Errorf("%d deletions", deletes)
		}
	})
}

func TestAnUncachedReadFindsThatADownloadedObjectIsGone(t *testing.T) {
	virtually(t, func(t *testing.T) {
		r := filled(t)
		r.verify()
		for _, key := range r.objects.keys("") {
			r.check(r.objects.Delete(t.Context(), key))
		}
		r.check(r.readOne(logA, 1))
		err := r.Read(storage.WithUncachedPass(t.Context()), &storage.Query{Log: logA}, new(storage.Frame))
		if damage, ok := errors.AsType[*storage.DamageError](err); !ok || !damage.Missing {
			t.Errorf("reading: %v", err)
		}
	})
}
