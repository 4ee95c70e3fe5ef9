package sublist

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/trellismq/trellis/core/subject"
)

// buckets is a power of two: large enough that a change of one literal subject invalidates few cached results, and
// small enough to stay in a core's cache.
const buckets = 4096

// Generations counts the changes of literal subjects, in buckets by account and
// subject. A broker has one for all its lists. It is safe for concurrent use.
type Generations struct {
	literal [buckets]atomic.Uint64
}

// NewGenerations returns a table for the lists of one broker.
func NewGenerations() *Generations { return new(Generations) }

// clock holds the generation counters that validate one list's cached results.
type clock struct {
	shared *Generations
	seed   maphash.Seed // per list, so that equal subjects of two accounts rarely collide
	// wildcard has a cache line of its own: every delivery reads it.
	_        [64]byte
	wildcard atomic.Uint64
	_        [56]byte
}

func (c *clock) init(g *Generations) {
	c.shared, c.seed = g, maphash.MakeSeed()
}

func (c *clock) bucket(name string) *atomic.Uint64 {
	return &c.shared.literal[maphash.String(c.seed, name)%buckets]
}

// tick invalidates the stamps that a change of interest in name affects.
func (c *clock) tick(name string) {
	if subject.HasWildcard(name) {
		c.wildcard.Add(1)
		return
	}
	c.bucket(name).Add(1)
}

// Stamp identifies the state of a list for one subject. Only stamps from [List.Stamp] are valid.
type Stamp struct {
	literal, wildcard         *atomic.Uint64
	literalSeen, wildcardSeen uint64
}

// Fresh reports whether the interest in the stamp's subject is unchanged since the stamp was taken. It may report false
// after an unrelated change, but never true after a relevant one. It is safe for concurrent use.
func (s *Stamp) Fresh() bool {
	return s.literal.Load() == s.literalSeen && s.wildcard.Load() == s.wildcardSeen
}

// Stamp returns a stamp for a published subject. Take it before calling Match, so that a change in between makes the
// result stale.
func (l *List[E]) Stamp(name []byte) Stamp {
	literal, wildcard := l.clock.bucket(subject.View(name)), &l.clock.wildcard
	return Stamp{
		literal: literal, literalSeen: literal.Load(),
		wildcard: wildcard, wildcardSeen: wildcard.Load(),
	}
}

// Invalidate makes every stamp of this list stale. It is for changes that affect delivery but not interest, such as
// permissions or mappings.
func (l *List[E]) Invalidate() {
	l.clock.wildcard.Add(1)
}

// InvalidateSubject makes the stamps for name stale, as a change of interest would. It is for changes to an existing
// subscription.
func (l *List[E]) InvalidateSubject(name string) {
	l.clock.tick(name)
}
