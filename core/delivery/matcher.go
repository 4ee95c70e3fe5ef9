package delivery

import (
	"math"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/sdk/transform"
)

// matcher finds and caches the match entries of one source.
type matcher struct {
	from    *profile
	batch   *sourceBatch
	builder *entryBuilder
	random  *randomness
	output  *output

	cache matchCache
	// stageCaches[i] holds the entries for messages that have passed the publish transforms up to index i.
	stageCaches []*matchCache
	shareCaches *[leafshare.NumShares]*matchCache // nil until needed, like each cache

	remapped []byte      // scratch
	returned *matchEntry // scratch for responses with a reply prefix; nil until needed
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
	// The compiler does not inline fresh, so the usual case is spelled out.
	if e != nil && (e.policy == mt.batch.policy && e.stamp.Fresh() || e.fresh(mt.batch)) {
		return e
	}
	return mt.build(c, firstStage, e, subject)
}

// build computes the entry for a subject, reusing the stale entry e if that is not nil.
func (mt *matcher) build(c *matchCache, firstStage int, e *matchEntry, subject []byte) *matchEntry {
	cached := e != &c.scratch
	if e == nil {
		mt.output.endFanoutRun()
		e, cached = c.allocate(subject)
	} else {
		mt.output.endRun()
	}
	oldSize := e.size // 0 for a new entry
	e.firstStage, e.share = firstStage, c.share
	mt.builder.build(e, subject)
	if firstStage == 0 && appliesMappings[mt.from.kind] {
		mt.builder.findMapping(e, mt.from.account)
		mt.builder.findEntryServer(e)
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

// refreshed rebuilds e if it is stale, and returns it.
func (mt *matcher) refreshed(e *matchEntry) *matchEntry {
	if !e.fresh(mt.batch) {
		mt.builder.rebuild(e)
	}
	return e
}

// forShare returns the entry that has the destinations of m's share, given that of the usual delivery.
func (mt *matcher) forShare(e *matchEntry, m *Message) *matchEntry {
	if m.share == e.share {
		return e
	}
	return mt.lookupShare(m.share, e.subject)
}

// lookupShare is lookup for a share of a message that has passed its mappings and publish transforms.
func (mt *matcher) lookupShare(sh leafshare.Share, subject []byte) *matchEntry {
	if mt.shareCaches == nil {
		mt.shareCaches = new([leafshare.NumShares]*matchCache)
	}
	if mt.shareCaches[sh] == nil {
		mt.shareCaches[sh] = &matchCache{budget: mt.cache.budget, share: sh}
	}
	return mt.lookupIn(mt.shareCaches[sh], math.MaxInt, subject)
}

// returnedEntry returns the entry for a response that has come with a prefix. It is valid until the next call.
func (mt *matcher) returnedEntry(name []byte) *matchEntry {
	e := mt.scratchForReturned()
	e.returned = true
	mt.builder.build(e, name)
	if e.mayJoinBatch() {
		return e.detached()
	}
	return e
}

func (mt *matcher) scratchForReturned() *matchEntry {
	mt.output.endRun() // it may refer to the entry
	if mt.returned == nil {
		mt.returned = new(matchEntry)
	}
	return mt.returned
}

func (mt *matcher) dropCaches() {
	mt.clearStageCaches()
	mt.cache.clear()
	mt.returned = nil
}
