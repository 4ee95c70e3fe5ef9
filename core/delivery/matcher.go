package delivery

import (
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/sdk/transform"
)

// matcher finds and caches the match entries of one source.
type matcher struct {
	source *Source
	cache  matchCache
	// stageCaches[i] holds the entries for messages that have passed the publish transforms up to index i.
	stageCaches []*matchCache
	shareCaches *[leafshare.NumShares]*matchCache // nil until needed, like each cache

	result     sublist.Result[*Subscription] // scratch
	plainPeers []uint64                      // scratch: the servers among an entry's plain destinations
	remapped   []byte                        // scratch
	query      *transformCall                // scratch for mappings; nil until needed
}

// transformCall is the input and output of one call of a transform.
type transformCall struct {
	batch  transform.Batch
	answer transform.Answer
}

// lookup returns the entry for a published subject. It is valid until the next call.
func (mt *matcher) lookup(subject []byte) *matchEntry { return mt.lookupIn(&mt.cache, 0, subject) }

// lookupFrom is lookup for a message that has passed the publish transforms before firstStage.
func (mt *matcher) lookupFrom(firstStage int, subject []byte) *matchEntry {
	if firstStage == 0 {
		return mt.lookup(subject)
	}
	for len(mt.stageCaches) < firstStage {
		mt.stageCaches = append(mt.stageCaches, &matchCache{budget: mt.cache.budget})
	}
	return mt.lookupIn(mt.stageCaches[firstStage-1], firstStage, subject)
}

// lookupIn returns the entry from the cache c, or builds it if it is missing or stale.
func (mt *matcher) lookupIn(c *matchCache, firstStage int, subject []byte) *matchEntry {
	e := c.last
	if e == nil || string(e.subject) != string(subject) {
		e = c.find(subject)
	}
	if e != nil && e.fresh(mt.source) {
		return e
	}
	return mt.build(c, firstStage, e, subject)
}

// build computes the entry for a subject, reusing the stale entry e if that is not nil.
func (mt *matcher) build(c *matchCache, firstStage int, e *matchEntry, subject []byte) *matchEntry {
	s := mt.source
	cached := e != &c.scratch
	if e == nil {
		s.output.endFanoutRun()
		e, cached = c.allocate(subject)
	} else {
		s.output.endRun()
	}
	oldSize := e.size // 0 for a new entry
	e.firstStage, e.share = firstStage, c.share
	e.build(s, subject)
	if firstStage == 0 && appliesMappings[s.kind] {
		e.findMapping(s, s.account)
		e.findEntryServer(s)
	}
	if cached {
		c.store(e, oldSize)
	} else if e.mayJoinBatch() {
		e = e.detached()
	}
	return e
}

func (mt *matcher) clearStageCaches() {
	for _, c := range mt.stageCaches {
		c.clear()
	}
	mt.stageCaches = nil
	if mt.shareCaches != nil {
		for _, c := range mt.shareCaches {
			if c != nil {
				c.clear()
			}
		}
	}
}
