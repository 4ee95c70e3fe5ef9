package decision

import (
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

const (
	// An answer is slow if it takes more than quickAnswer, and more than slowFactor times as long as the quickest.
	quickAnswer = 500 * time.Millisecond
	slowFactor  = 4
	// minWitnesses is the number of users from which bad calls in a row are blamed on their subject, and the reverse.
	minWitnesses = 2
	// maxWitnesses bounds those that are kept. A user's bad calls may also be explained by several suspect subjects.
	maxWitnesses = 8
	// suspectMemory is how long a bad call is remembered if no other follows.
	suspectMemory = 10 * time.Minute
	// maxRecords is the number of records from which those without a waiting question are dropped early.
	maxRecords = 1 << 16
)

// record is what recent calls have shown about a subject, a user, or a pair of both. A bad call is one that has failed
// or was slow.
type record struct {
	key       recordKey
	questions int  // that wait or run
	calls     int  // that run, and were not suspect at their start
	isGood    bool // its latest call was

	// These describe the bad calls since the latest good one.
	badCalls  int
	lastBad   time.Time // zero if there is none
	hasFailed bool      // the latest was a failure
	witnesses []*record // of a subject the users, and of a user the subjects
}

type recordKey struct {
	kind                   recordKind
	account, user, subject string
}

type recordKind uint8

const (
	ofSubject recordKind = iota
	ofUser
	ofPair
)

// origin has the records that concern one question.
type origin struct{ subject, user, pair *record }

func (o origin) records() [3]*record { return [...]*record{o.subject, o.user, o.pair} }

func (o origin) countCall(change int) {
	for _, r := range o.records() {
		r.calls += change
	}
}

// isSuspect reports whether the question is likely to be slow or to fail.
func (o origin) isSuspect() bool {
	// A single bad call may have met a short outage, which is over once the subject has had a good one.
	pairIsBad := o.pair.badCalls > 1 || o.pair.badCalls == 1 && o.subject.badCalls > 0
	return pairIsBad || o.subject.isToBlame() || o.user.isToBlame()
}

// isFailing reports whether the question is likely to fail.
func (o origin) isFailing() bool {
	return o.pair.hasFailed || o.subject.hasFailed && o.subject.isToBlame() || o.user.hasFailed && o.user.isToBlame()
}

// isToBlame reports whether a subject was bad for several users, or a user for several subjects. A witness does not
// count if it has more witnesses itself: the members of two hanging rooms are not to blame for them.
func (r *record) isToBlame() bool {
	count := 0
	for _, w := range r.witnesses {
		if len(w.witnesses) <= len(r.witnesses) {
			count++
		}
	}
	return count >= minWitnesses
}

func (r *record) addWitness(w *record) {
	if len(r.witnesses) < maxWitnesses && !slices.Contains(r.witnesses, w) {
		r.witnesses = append(r.witnesses, w)
	}
}

// origins holds the records that have a question in the queue, or a recent bad call. The zero value is empty.
type origins struct {
	records  map[recordKey]*record
	quickest time.Duration // of all answers; 0 before the first
	// slowSince is the end of the first slow answer since the latest good or failed call, or zero.
	slowSince time.Time
	swept     time.Time
}

// acquire returns the records for a question, which the caller must release.
func (all *origins) acquire(r *auth.Request) origin {
	return origin{
		subject: all.acquireOne(recordKey{ofSubject, r.Account, "", r.Subject}),
		user:    all.acquireOne(recordKey{ofUser, r.Account, r.User, ""}),
		pair:    all.acquireOne(recordKey{ofPair, r.Account, r.User, r.Subject}),
	}
}

func (all *origins) acquireOne(key recordKey) *record {
	if all.records == nil {
		all.records = make(map[recordKey]*record)
	}
	r := all.records[key]
	if r == nil {
		r = &record{key: key}
		all.records[key] = r
	}
	r.questions++
	return r
}

func (all *origins) release(o origin) {
	for _, r := range o.records() {
		r.questions--
		if r.questions == 0 && r.lastBad.IsZero() {
			delete(all.records, r.key)
		}
	}
	all.sweep()
}

// record notes the result of a call.
func (all *origins) record(o origin, took time.Duration, err error) {
	if err == nil && (all.quickest == 0 || took < all.quickest) {
		all.quickest = max(took, 1)
	}
	isBad := err != nil || took > quickAnswer && took > slowFactor*all.quickest
	switch {
	case err != nil, !isBad:
		all.slowSince = time.Time{}
	case all.slowSince.IsZero():
		all.slowSince = time.Now()
	}
	for _, r := range o.records() {
		r.isGood = !isBad
		r.hasFailed = err != nil
		if isBad {
			r.badCalls++
			r.lastBad = time.Now()
		} else {
			r.badCalls = 0
			r.lastBad = time.Time{}
			r.witnesses = nil
		}
	}
	if isBad {
		o.subject.addWitness(o.user)
		o.user.addWitness(o.subject)
	}
}

// areAllSlow reports whether every call has lately succeeded, but slowly. The backend as a whole may have slowed down.
func (all *origins) areAllSlow() bool {
	return !all.slowSince.IsZero() && time.Since(all.slowSince) >= quickAnswer
}

// sweep forgets old bad calls, at most once a second.
func (all *origins) sweep() {
	isFull, since := len(all.records) > maxRecords, time.Since(all.swept)
	if since < time.Second || !isFull && since < time.Minute {
		return
	}
	all.swept = time.Now()
	maps.DeleteFunc(all.records, func(_ recordKey, r *record) bool {
		isForgotten := r.questions == 0 && (isFull || time.Since(r.lastBad) > suspectMemory)
		if isForgotten {
			r.witnesses = nil
		}
		return isForgotten
	})
}
