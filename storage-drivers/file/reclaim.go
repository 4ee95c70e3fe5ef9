package file

import (
	"context"

	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
)

// The journal and the spare files are sized by the live data: the journal's files while the store is written, and both
// as soon as a burst of writes has ended.

const (
	// minJournalFactor is the ratio of the journal file size of an empty store to the length of a resting file.
	minJournalFactor = 32
	// A checkpoint costs a write of itself and a sync for each log. To keep that a small part of the work, a journal
	// file holds checkpointFactor times the checkpoint's size, and journalPerLog bytes for each log.
	checkpointFactor = 16
	journalPerLog    = 256 << 10

	// minSurplusFactor is the ratio of the least surplus that is reclaimed early to the length of a resting file.
	minSurplusFactor = 6
	// A burst has ended when the writes of the last burstTicks are less than the surplus divided by burstRatio.
	burstTicks = 2
	burstRatio = 64
)

// fitJournal sets the size at which the journal switches files, and so the interval of checkpoints.
func (s *Store) fitJournal(im *image.Image) {
	live, _ := s.usage(im)
	size := live/2 + checkpointFactor*s.limiter.checkpoint.Load() + journalPerLog*int64(im.State().Logs)
	s.journalForData.Store(max(size, minJournalFactor*s.thresholds.RestingJournal))
}

// reclaimAfterBurst reclaims space without waiting for the next pass, once the files have a surplus that is larger
// than the live data and writes have nearly stopped. Copying live records then costs less than it frees. It acts once
// each time that this becomes true.
func (m *maintainer) reclaimAfterBurst(ctx context.Context) error {
	s := m.store
	total := s.bytesCommitted()
	recent := total - m.committed[0]
	copy(m.committed[:], m.committed[1:])
	m.committed[burstTicks-1] = total

	live, used := s.usage(m.image)
	surplus := used - live
	handled := m.burstEnded
	m.burstEnded = surplus > max(live, minSurplusFactor*s.thresholds.RestingJournal) && recent < surplus/burstRatio
	if handled || !m.burstEnded {
		return nil
	}
	if m.image.Retired() { // first, or the pass would sync files that this frees
		if err := m.round(ctx); err != nil {
			return err
		}
	}
	m.pass(ctx, true)
	return nil
}

// planWaste checks a store that has a limit for its waste. It returns the compactions that lower the waste to half of
// that if it is exceeded, and reports whether a round would free any files.
func (m *maintainer) planWaste() (plan *image.Plan, frees bool) {
	s, limit := m.store, m.store.limiter.waste
	if limit == 0 {
		return nil, false
	}
	live, used := s.usage(m.image)
	journal, _ := s.ring.Usage()
	if used-journal-live <= limit {
		return nil, false
	}
	plan = m.image.Plan(image.Pressed)
	if plan.Waste() <= limit {
		return nil, m.image.Retired()
	}
	plan.Limit(plan.Waste() - limit/2)
	return plan, true
}

// bytesCommitted returns how many bytes commits have written so far, to the journal and out of line.
func (s *Store) bytesCommitted() int64 {
	_, journal := s.ring.Usage()
	return journal + s.outOfLineTotal.Load()
}
