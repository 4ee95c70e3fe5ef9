//go:build simulation

package simulation

import (
	"maps"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&faults,
	objectAction(objectsSlow), objectAction(objectsAway), objectAction(objectsAbsent), objectAction(objectsDiscard),
	objectAction(objectsProxy), action{name: "wrong bucket", share: 0.3, applies: (*world).tiered, run: useWrongBucket})

func objectAction(kind objectFault) action {
	return action{name: string(kind), share: 0.4, applies: (*world).tiered, run: func(w *world, d dice) {
		if !w.objects.change(objectsWork, kind) {
			return
		}
		defer w.fault(string(kind), "for all servers")()
		d.sleep(2*time.Second, 15*time.Second)
		w.objects.change(kind, objectsWork)
	}}
}

// useWrongBucket runs a server with another bucket for a while. A store without objects cannot notice that, so the
// operator then copies over what it has uploaded.
func useWrongBucket(w *world, d dice) {
	if !w.copies.risk() {
		return
	}
	defer w.copies.recovered()
	s := pick(d, w.servers...)
	defer w.fault("wrong bucket", "%s", s)()
	defer s.excuse()()
	s.kill(faulty.LoseNothing())
	s.wrongBucket.Store(true)
	stayDown(d, s)
	d.sleep(2*time.Second, 8*time.Second)
	s.kill(faulty.LoseNothing())
	s.wrongBucket.Store(false)
	w.objects.mu.Lock()
	maps.Copy(w.objects.bucket, w.objects.other)
	clear(w.objects.other)
	w.objects.mu.Unlock()
	stayDown(d, s)
}
