package transforms

import (
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/transform"
)

// verdictCounters counts messages, indexed by transform.Verdict.
type verdictCounters [transform.Rejected + 1]atomic.Uint64

func (c *verdictCounters) load() observe.Verdicts {
	return observe.Verdicts{
		Unchanged: c[transform.Unchanged].Load(), Replaced: c[transform.Replaced].Load(),
		Dropped: c[transform.Dropped].Load(), Rejected: c[transform.Rejected].Load(),
		Failed: c[transform.Unanswered].Load(),
	}
}

// countVerdicts counts the results for a batch of n messages, for the transform and for its generation.
func (s *stage) countVerdicts(batch *transform.Batch, answer *transform.Answer, n int) {
	var counts [len(verdictCounters{})]uint64
	var r transform.Result
	var refusals uint64 // as in recentRefusals
	lastRejected := -1
	for i := range n {
		answer.Read(i, 0, &r)
		counts[r.Verdict]++
		refusals <<= 1
		if r.Verdict == transform.Rejected || r.Verdict == transform.Dropped {
			refusals |= 1
		}
		if r.Verdict == transform.Rejected {
			lastRejected = i
		}
	}
	s.recent.add(refusals, n)
	if lastRejected >= 0 {
		s.noteRejection(batch, answer, lastRejected)
	}
	for verdict, count := range counts {
		if count > 0 {
			s.stats.verdicts[verdict].Add(count)
			s.generation.verdicts[verdict].Add(count)
		}
	}
}

// InstalledVerdicts returns the verdicts of the installed generation of a transform since it was opened. A change of
// its module or its config opens a new generation; a change of its hooks or filters does not.
func (t *Transforms) InstalledVerdicts(name string) (verdicts observe.Verdicts, installed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if g := t.namedLocked(name); g != nil {
		return g.verdicts.load(), true
	}
	return verdicts, false
}
