package storagetest

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// killCheck kills all stores of the driver, so it must not run in parallel with other checks.
	killCheck = "survives a kill"
	// killBatches is how many batches are acknowledged before a kill, and the most that are in flight during it.
	killBatches = 20
	// recoveryTimeout is how long a killed store may take to open.
	recoveryTimeout = time.Minute
)

// survivesKill kills the driver under load, right after an acknowledgement, and right after a Sync.
func (k *kit) survivesKill() {
	switch {
	case k.Class == storage.SurvivesNothing:
		k.skip("the class none promises to keep nothing")
	case k.Kill == nil:
		k.skip("the driver cannot be killed from here")
	}
	s := k.open()
	s.must(create(logA), create(logB))
	var seq uint64
	submit := func(durability storage.Durability, batches int) {
		for range batches {
			seq++
			s.mustSubmit(durability, add(logA, seq), put("last", strconv.FormatUint(seq, 10), seq),
				add(logB, seq), before(logB, seq))
		}
	}
	for _, round := range []struct {
		durability storage.Durability
		inFlight   int
	}{{storage.Durable, killBatches}, {storage.Durable, 0}, {storage.Deferred, 0}} {
		submit(round.durability, killBatches)
		err := s.waitAll()
		if err == nil && round.durability == storage.Deferred {
			err = s.store.Sync(context.Background())
		}
		if err != nil {
			k.Fatal(err)
		}
		submit(storage.Durable, round.inFlight)
		if round.inFlight > 0 {
			_ = s.wait(s.pending[0]) // the driver is writing now; reopenKilled reads the result
		}
		k.Kill()
		s.reopenKilled()
	}
	s.must(add(logA, seq+1))
	s.restart()
	s.verify()
}

// reopenKilled requires a killed store to hold a prefix of its batches, with all that it has acknowledged.
func (s *session) reopenKilled() {
	s.t.Helper()
	acknowledged := s.last.Number
	for _, sub := range s.pending {
		if s.wait(sub) == nil {
			acknowledged = sub.batch.Number
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	opening, err := s.store.Reopen(ctx)
	if err != nil {
		s.t.Fatalf("reopen after a kill: %v", err)
	}
	kept := opening.Previous
	if kept.Epoch != s.opening.Epoch || kept.Number < acknowledged {
		s.t.Fatalf("a kill has lost acknowledged writes: the store ends at batch %d of epoch %d, and had "+
			"acknowledged batch %d of epoch %d", kept.Number, kept.Epoch, acknowledged, s.opening.Epoch)
	}
	for _, sub := range s.pending {
		if sub.batch.Number <= kept.Number {
			s.checkResult(sub.batch, nil, s.apply(sub.batch))
			s.last.Number = sub.batch.Number
		}
	}
	s.pending = nil
	// A write that was cut off may be reported.
	opening.Damage = slices.DeleteFunc(opening.Damage, func(d storage.Damage) bool { return !d.Acknowledged })
	s.beginEpoch(opening)
	s.verify()
}
