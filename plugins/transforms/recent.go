package transforms

import (
	"errors"
	"math/bits"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	recentMessages = 64
	// maxRecentReason is the number of bytes that are kept of a rejection's reason.
	maxRecentReason = 300
)

// recentRefusals follows the latest messages of a generation. It is safe for concurrent use.
type recentRefusals struct {
	// refused has a bit for each message that was dropped or rejected. The lowest is that of the latest one.
	refused   atomic.Uint64
	rejection atomic.Pointer[keptMessage] // the latest, without its payload
}

// add adds the bits of n messages. It writes to memory only around refusals, and a lost update is harmless.
func (r *recentRefusals) add(refusals uint64, n int) {
	before := r.refused.Load()
	if after := before<<n | refusals; after != before {
		r.refused.Store(after)
	}
}

func (s *stage) noteRejection(batch *transform.Batch, answer *transform.Answer, message int) {
	r := answer.Result(message, 0)
	reason := r.Reason()
	m := batch.Messages[message].Only(transform.Subject | transform.Header)
	s.recent.rejection.Store(new(s.keep(batch, &m, errors.New(string(reason[:min(len(reason), maxRecentReason)])))))
}

func (g *generation) recentCounts() observe.Recent {
	refused := uint64(bits.OnesCount64(g.recent.refused.Load()))
	return observe.Recent{Messages: max(refused, min(g.verdicts.load().Total(), recentMessages)), Refused: refused}
}

// LatestRejection returns the latest rejection by the installed generation of a transform, or nil if that has refused
// none of its recent messages. Unless tenant is empty, it leaves out one that a transform of the operator has yet to
// see. Internal use: only the server needs it.
func (t *Transforms) LatestRejection(name, tenant string) *Quarantined {
	t.mu.Lock()
	g := t.namedLocked(name)
	t.mu.Unlock()
	if g == nil || g.recent.refused.Load() == 0 {
		return nil
	}
	kept := g.recent.rejection.Load()
	if kept == nil || tenant != "" && (kept.tenant != tenant || t.hidesQuarantined(name, kept)) {
		return nil
	}
	return new(kept.Quarantined)
}
