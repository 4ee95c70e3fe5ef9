package sublist

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/subject"
)

// buckets is a power of two: large enough that a change of one literal subject invalidates few cached results, and
// small enough to stay in a core's cache.
const buckets = 4096

// maxRecent is the number of changes of wildcards that a list remembers. To compare a subject with more would cost more
// than to match it again.
const maxRecent = 128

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

	mu     sync.RWMutex // guards recent, and is held while wildcard changes
	recent []string     // the pattern that took wildcard from n to n+1 is at n % maxRecent
}

func (c *clock) init(g *Generations) {
	c.shared, c.seed = g, maphash.MakeSeed()
}

func (c *clock) bucket(name string) *atomic.Uint64 {
	return &c.shared.literal[maphash.String(c.seed, name)%buckets]
}

// tick invalidates the stamps that a change of interest in name affects.
func (c *clock) tick(name string) {
	if !subject.HasWildcard(name) {
		c.bucket(name).Add(1)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.recent) < maxRecent {
		c.recent = append(c.recent, name)
	} else {
		c.recent[c.wildcard.Load()%maxRecent] = name
	}
	c.wildcard.Add(1)
}

// Stamp identifies the state of a list for one subject. Only stamps from [List.Stamp] are valid.
type Stamp struct {
	literal                   *atomic.Uint64
	clock                     *clock
	literalSeen, wildcardSeen uint64
}

// Fresh reports whether the interest in the stamp's subject is unchanged since the stamp was taken or renewed. It
// reports false after any change of a wildcard, and may after another unrelated change, but never true after a relevant
// one. It is safe for concurrent use.
func (s *Stamp) Fresh() bool {
	return s.literal.Load() == s.literalSeen && s.clock.wildcard.Load() == s.wildcardSeen
}

// Renew is Fresh, except that it disregards recent changes of wildcards that do not match name, which must be the
// stamp's subject. If it reports true, Fresh disregards them too from then on. It is not safe for concurrent use.
func (s *Stamp) Renew(name []byte) bool {
	c := s.clock
	if s.literal.Load() != s.literalSeen {
		return false
	}
	if c.wildcard.Load() == s.wildcardSeen {
		return true
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	now := c.wildcard.Load()
	if now-s.wildcardSeen > maxRecent {
		return false
	}
	for n := s.wildcardSeen; n < now; n++ {
		// Unlike Matches, this holds for a malformed subject too, whose stamp must not outlive an Invalidate.
		if subject.Intersects(c.recent[n%maxRecent], name) {
			return false
		}
	}
	s.wildcardSeen = now
	return true
}

// Stamp returns a stamp for a published subject. Take it before calling Match, so that a change in between makes the
// result stale.
func (l *List[E]) Stamp(name []byte) Stamp {
	literal := l.clock.bucket(subject.View(name))
	return Stamp{literal: literal, literalSeen: literal.Load(), clock: &l.clock, wildcardSeen: l.clock.wildcard.Load()}
}

// Invalidate makes every stamp of this list stale. It is for changes that affect delivery but not interest, such as
// permissions or mappings.
func (l *List[E]) Invalidate() {
	l.clock.tick(">")
}

// InvalidateSubject makes the stamps for name stale, as a change of interest would. It is for changes to an existing
// subscription.
func (l *List[E]) InvalidateSubject(name string) {
	l.clock.tick(name)
}
