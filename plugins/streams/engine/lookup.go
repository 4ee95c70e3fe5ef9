package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

// Lookup is a query for Stream.Get.
type Lookup struct {
	Select  Selection
	Filters []string // subject patterns; none: all subjects
	Seq     uint64
	Since   time.Time // if set, replaces Seq with the first sequence at or after this time
	// UpTo makes LatestOfEach ignore the messages above a sequence, and Before those at or after a time.
	UpTo   uint64
	Before time.Time
	// Subjects, if positive, makes LatestOfEach fail with ErrTooMany if more subjects match.
	Subjects int
	Messages int  // maximum number of messages in the page; 0 means 1
	Bytes    int  // the page ends with the message that brings it to this size; 0: no limit
	Count    bool // From: set LookupResult.Left
	// Now makes Get fail with ErrNotYet where it would wait for a commit or a slow store, or load a page of the index.
	Now bool
}

// Selection is the kind of a lookup.
type Selection uint8

// The selections.
const (
	Exactly      Selection = iota // the message Seq
	From                          // the first messages at or above Seq
	Latest                        // the last message
	LatestOfEach                  // the last message of each subject, in sequence order, at or above Seq
)

// LookupResult describes the page that a lookup returned.
type LookupResult struct {
	Left     uint64 // matching messages after the page; set for LatestOfEach, and for From with Lookup.Count
	UpTo     uint64 // LatestOfEach: the highest sequence that was considered
	Subjects int    // LatestOfEach: the number of matching subjects, including those below Lookup.Seq
}

// maxPageMessages caps Lookup.Messages.
const maxPageMessages = 1 << 12

var literalLastLookup = fastpath.Enabled("literal-last-lookup")

// find returns the sequences of the page that a lookup selects. last is the stream's last sequence.
func (q *Lookup) find(x *index.Index, last uint64, pager *latestPager) (seqs []uint64, result LookupResult, err error) {
	if q.Select == Exactly {
		if x.Contains(q.Seq) {
			seqs = []uint64{q.Seq}
		}
		return seqs, result, nil
	}
	if q.Select == Latest && literalLastLookup && len(q.Filters) == 1 && !subject.HasWildcard(q.Filters[0]) {
		return nonZero(x.LastOf([]byte(q.Filters[0]))), result, nil // a key-value get needs no filter
	}
	f := x.NewFilter(q.Filters...)
	defer f.Release()
	switch q.Select {
	case From:
		seqs, result = q.findFrom(x, f)
	case Latest:
		seqs = nonZero(x.Previous(last, f))
	case LatestOfEach:
		return pager.find(q, x, f, last)
	}
	return seqs, result, nil
}

// nonZero returns a list of seq alone, or an empty list for 0.
func nonZero(seq uint64) []uint64 {
	if seq == 0 {
		return nil
	}
	return []uint64{seq}
}

// pageFull reports whether a page of this size is complete.
func (q *Lookup) pageFull(messages, bytes int) bool {
	return messages >= min(q.Messages, maxPageMessages) || q.Bytes > 0 && bytes >= q.Bytes
}

func (q *Lookup) findFrom(x *index.Index, f *index.Filter) (seqs []uint64, result LookupResult) {
	bytes := 0
	for m := range x.FirstMessages(q.Seq, f) {
		seqs = append(seqs, m.Seq)
		if bytes += m.Size.Bytes(); q.pageFull(len(seqs), bytes) {
			break
		}
	}
	if q.Count && len(seqs) > 0 {
		result.Left = x.Count(seqs[len(seqs)-1]+1, f)
	}
	return seqs, result
}

// latestPager serves LatestOfEach lookups. It keeps the full result while a client pages through it, since computing
// that for every page would take quadratic time.
type latestPager struct {
	key  latestKey
	seqs []uint64 // nil: nothing is kept
	used bool     // since the last call of age
}

// latestKey identifies a result. Any change of the index changes the last sequence or the number of messages.
type latestKey struct {
	index                *index.Index
	last, messages, upTo uint64
	filters              string
}

// age drops a result that was not used since the last call. It reports whether one is still kept.
func (p *latestPager) age() bool {
	if !p.used {
		*p = latestPager{}
	}
	p.used = false
	return p.seqs != nil
}

func (p *latestPager) find(q *Lookup, x *index.Index, f *index.Filter, last uint64) ([]uint64, LookupResult, error) {
	result := LookupResult{UpTo: last}
	if q.UpTo != 0 {
		result.UpTo = min(last, q.UpTo)
	}
	key := latestKey{x, last, x.Len(), result.UpTo, fmt.Sprintf("%q", q.Filters)}
	all, ok := p.seqs, q.Subjects <= 0 || len(p.seqs) <= q.Subjects
	if p.seqs == nil || p.key != key {
		all, ok = x.LastPerSubject(result.UpTo, f, q.Subjects)
	}
	if !ok {
		return nil, result, ErrTooMany
	}
	seqs := all
	result.Subjects = len(seqs)
	first, _ := slices.BinarySearch(seqs, q.Seq)
	seqs = seqs[first:]
	n := 0
	for bytes := 0; n < len(seqs) && (n == 0 || !q.pageFull(n, bytes)); n++ {
		m, _ := x.Get(seqs[n])
		bytes += m.Size.Bytes()
	}
	result.Left = uint64(len(seqs) - n)
	if result.Left > 0 && x.Err() == nil {
		*p = latestPager{key, all, true}
	}
	return seqs[:n], result, nil
}
