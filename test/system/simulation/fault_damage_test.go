//go:build simulation

package simulation

import (
	"bytes"
	"cmp"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&faults,
	action{name: "flipped bit", share: 0.35, applies: (*world).clustered, run: flipBits},
	action{name: "damaged store", share: 0.3, run: damageStore},
)

// flipBits damages some messages of a stream, on up to all but one of the servers that have them in a segment.
func flipBits(w *world, d dice) {
	if !w.copies.risk() {
		return
	}
	defer w.copies.recovered()
	st := pick(d, w.streams...)
	servers := w.copies.of(st).servers
	if !st.keepsAll || st.parts > 1 {
		return
	}
	messages := shuffled(d, slices.Collect(maps.Values(st.owed())))
	for _, m := range messages[:min(len(messages), 3)] {
		var holders []*server
		var flips []func()
		for _, s := range shuffled(d, w.servers) {
			if flip := s.locate(m); flip != nil && slices.Contains(servers, s.name) {
				holders = append(holders, s)
				flips = append(flips, flip)
			}
		}
		if len(holders) < 2 || !w.copies.noteDamage(m.ID) {
			continue
		}
		count := pick(d, 1, len(holders)-1, len(holders)-1)
		if st.copy != nil { // a holder may have only the copy's message, so a good one is certain only in a majority
			count = min(count, len(servers)/2)
		}
		if st.copy != nil && !w.copies.of(st.copy).hasServerBesides(holders[:count]) { // a flip hits it too
			continue
		}
		w.fault("flipped bit", "%s on %s", m.ID, holders[:count]) // nobody is told when it is repaired
		for _, flip := range flips[:count] {
			flip()
		}
	}
}

// locate returns a function that damages a message in the server's segments, or nil if none has it.
func (s *server) locate(m message) (flip func()) {
	p, text := s.running(), idField(m.ID)
	if p == nil || p.killed.Load() {
		return nil
	}
	each := func(visit func(medium *faulty.Disk, name string, offset int)) {
		p.disks.each(func(medium *faulty.Disk) {
			for name := range medium.Files() {
				if path.Dir(name) != "segments" {
					continue
				}
				if offset := bytes.Index(medium.Bytes(name), text); offset >= 0 {
					visit(medium, name, offset)
				}
			}
		})
	}
	each(func(*faulty.Disk, string, int) {
		flip = func() {
			each(func(medium *faulty.Disk, name string, offset int) { must(medium.Flip(name, int64(offset), 1)) })
		}
	})
	return flip
}

// damageStore kills one server or all, and damages both checkpoints of a store, which may hold the only copy of a
// stream. If the cluster does not recover by itself, the operator has an intact copy of the files.
func damageStore(w *world, d dice) {
	if !w.copies.risk() {
		return
	}
	defer w.copies.recovered()
	if w.copies.isDamaged() {
		return
	}
	var end func()
	var addsReplicas bool
	victims, store := w.servers, cmp.Or(pick(d, w.streams...).config.Load().Metadata[storeKey], mainStore)
	w.atMoment(d, func(s *server) {
		w.repairing.Store(true)
		addsReplicas = slices.ContainsFunc([]string{"scale", "replace peer", "create, delete"}, w.inProgress)
		if d.chance(0.7) {
			victims = []*server{s}
		}
		end = w.fault("damaged store", "%s on %s", store, victims)
		killAll(victims, faulty.LoseNothing())
	})
	defer end()
	defer w.repairing.Store(false)
	intact := make(map[*server]image)
	for _, s := range victims {
		defer s.excuse()()
	}
	changeAndStart(victims, func(s *server) { intact[s] = damageCheckpoints(filepath.Join(s.dir, store)) })
	if retry(5*time.Second, w.healthy) == nil {
		return
	}
	defer w.alone()()
	if retry(20*time.Second, w.healthy) == nil {
		return
	}
	w.logf("the repaired store %s is put back on %s", store, victims)
	killAll(victims, faulty.LoseNothing())
	changeAndStart(victims, func(s *server) { s.putBack(store, intact[s]) })
	// A replica that had copied nothing yet cannot be told from an old backup, so doctor offers a rescue.
	// The ledger excuses no loss for it.
	if addsReplicas && retry(20*time.Second, w.healthy) != nil {
		w.logf("accepting losses after putting the store back: %v", w.acceptLosses(victims[0]))
	}
	w.await("the recovery from a damaged store", w.healthy)
}

func damageCheckpoints(dir string) (intact image) {
	intact = readImage(dir)
	for _, name := range []string{"checkpoint.1", "checkpoint.2"} {
		if data := bytes.Clone(intact[name]); len(data) > 0 {
			for i := 20; i < len(data); i += 64 {
				data[i] ^= 1
			}
			image{name: data}.addTo(dir)
		}
	}
	return intact
}
