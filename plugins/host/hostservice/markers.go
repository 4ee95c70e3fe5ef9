package hostservice

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// No message tells that a key was purged from a bucket's stream. A feed notices it because its table then has a
// surplus: more subjects than the stream. The stream keeps a marker for each deleted key, so the table must count those
// too. It keeps only the latest markers, and of the others only their number.
//
// A surplus is then no proof. It also arises when the key of a dropped marker is written again, or that marker expires.
// The feed resolves it in the cheaper of two ways:
//
//   - It verifies each live key with a request. That suits a few live keys among many deleted ones.
//   - It loads the bucket again, and keeps the markers, if they fit, until their number has doubled. That suits many
//     live keys, and a bucket whose keys come back all the time. The feed goes on meanwhile; see outgoing.go.

const (
	// minMarkers is the number of markers that any table may keep.
	minMarkers = 256
	// maxMarkerSize is the most bytes that a marker with a usual key takes in its stream.
	maxMarkerSize = 384
	// deliveriesPerRequest is how many keys can be loaded at the cost of verifying one.
	deliveriesPerRequest = 32
	// verifiers is the number of concurrent requests of a verification.
	verifiers = 16
	// The costs of verifications add up while less than recurringWithin lies between them.
	recurringWithin = time.Minute
	// restPerKey is the pause after a verification for each of its keys, which bounds the load on the stream.
	restPerKey = 200 * time.Microsecond
	// restPerLoad is that pause after a load, as a multiple of its duration.
	restPerLoad = 2
)

// markerSet holds the delete and purge markers of a table.
type markerSet struct {
	kept    map[string]entry
	bytes   int64 // of kept
	dropped int   // at least the number of the stream's other markers

	added, addedBytes int64 // of all markers so far
}

func (s *markerSet) meanSize() int64 { return s.addedBytes / max(s.added, 1) }

func (s *markerSet) add(key string, e entry) {
	if s.kept == nil {
		s.kept = make(map[string]entry)
	}
	s.kept[key] = e
	s.bytes += e.size(key)
	s.added++
	s.addedBytes += e.size(key)
}

func (s *markerSet) remove(key string) {
	if old, ok := s.kept[key]; ok {
		delete(s.kept, key)
		s.bytes -= old.size(key)
	}
}

// dropMarkersLocked leaves only the number of the table's markers. The caller holds the copy's lock.
func (f *feed) dropMarkersLocked() {
	markers := &f.table.markers
	markers.dropped += len(markers.kept)
	markers.kept = nil
	markers.bytes = 0
	f.extraMarkers = 0
}

// chargeLocked makes the lease cover the table. Markers give way to live keys, so they cause no refusal.
func (f *feed) chargeLocked() error {
	t := f.table
	t.compact()
	if len(t.markers.kept) > minMarkers+f.extraMarkers || t.bytes+t.markers.bytes > f.set.limit() {
		f.dropMarkersLocked()
	}
	err := t.charge()
	if err != nil && t.markers.bytes > 0 {
		f.dropMarkersLocked()
		return t.charge()
	}
	return err
}

// verifications is what a feed knows of its verifications.
type verifications struct {
	running  chan verification // gets the result; nil unless one is running
	next     time.Time         // when another may begin
	requests int               // of the recent ones
}

// verification is one search for live keys that the stream has lost.
type verification struct {
	surplus, superseded int    // of the table, when it began
	lastSeq             uint64 // of the stream, when it began
	keys                []verifiedKey
	err                 error
}

type verifiedKey struct {
	name       string
	seq        uint64
	missing    bool
	verifiedAt uint64 // the last sequence of the stream at that time
}

// resolveSurplus finds the keys that the stream has lost, or fails to have the bucket loaded again.
func (f *feed) resolveSurplus(surplus int, state *api.StreamState) error {
	v := &f.verifications
	switch {
	case f.isOutgoing(): // the load is under way
		return nil
	case f.table.markers.dropped == 0: // the count is exact, and a load costs no more than the table holds
		return errChanged
	case !f.live, v.running != nil: // a later comparison finds the surplus again
		return nil
	case state.LastSeq < f.complete: // an outdated state may lack markers that the table has counted
		return nil
	}
	// Where the markers cannot be kept, the surplus can return at once. So only there the feed rests between attempts.
	markersFit := f.markersFit(state)
	if !markersFit && time.Now().Before(v.next) {
		return nil
	}
	if !markersFit || time.Since(v.next) > recurringWithin {
		v.requests = 0
	}
	v.requests += len(f.table.entries)
	loadIsCheaper := state.NumSubjects <= v.requests*deliveriesPerRequest
	if loadIsCheaper && min(loadingSize(state), f.set.limit()) <= f.set.payer.Spare() {
		f.extraMarkers = 2 * state.NumSubjects
		return errSurplus
	}
	f.beginVerification(surplus, state.LastSeq)
	return nil
}

// markersFit estimates whether kv_memory has room for all markers of the stream, beside the live keys.
func (f *feed) markersFit(state *api.StreamState) bool {
	markers := int64(state.NumSubjects - len(f.table.entries))
	return f.table.bytes+markers*f.table.markers.meanSize() <= f.set.limit()
}

// beginVerification verifies the live keys on other goroutines, so that the feed goes on applying changes.
func (f *feed) beginVerification(surplus int, lastSeq uint64) {
	f.copy.mu.Lock()
	f.dropMarkersLocked() // the stream may have lost these too
	f.copy.mu.Unlock()
	v := verification{surplus: surplus, superseded: f.table.superseded, lastSeq: lastSeq}
	for name, e := range f.table.entries {
		v.keys = append(v.keys, verifiedKey{name: name, seq: e.seq})
	}
	result := make(chan verification, 1)
	f.verifications.running = result
	prefix := "$KV." + f.origin + "."
	f.tasks.Go(func() {
		v.err = f.verifyAll(f.ctx, prefix, v.keys)
		result <- v
	})
}

func (w *watcher) verifyAll(ctx context.Context, prefix string, keys []verifiedKey) error {
	var errs [verifiers]error
	var workers sync.WaitGroup
	for worker := range verifiers {
		workers.Go(func() {
			for n := worker; n < len(keys) && errs[worker] == nil; n += verifiers {
				errs[worker] = errors.Join(ctx.Err(), w.verify(prefix, &keys[n]))
			}
		})
	}
	workers.Wait()
	return errors.Join(errs[:]...)
}

// verify asks the stream whether it has a key. Unlike a get, the request passes no value through deliver transforms.
func (w *watcher) verify(prefix string, key *verifiedKey) error {
	var response api.StreamResponse
	request := api.StreamInfoRequest{SubjectsFilter: prefix + key.name}
	err := w.client.Call(jsclient.StreamInfo, w.stream, request, &response)
	switch {
	case err != nil:
		return err
	case response.StreamInfo == nil:
		return api.ErrMalformedResponse
	case response.State.LastSeq < key.seq: // the stream was created again, or a replica that lags has answered
		return errChanged
	}
	key.missing = len(response.State.Subjects) == 0
	key.verifiedAt = response.State.LastSeq
	return nil
}

// endVerification removes the missing keys, and corrects the number of dropped markers.
func (f *feed) endVerification(v verification) error {
	if v.err != nil {
		return v.err
	}
	f.verifications.running = nil
	f.verifications.next = time.Now().Add(time.Duration(len(v.keys)) * restPerKey)
	t := f.table
	f.copy.mu.Lock()
	defer f.copy.mu.Unlock()
	seen := max(v.lastSeq, f.complete)
	latest := seen
	for _, key := range v.keys {
		latest = max(latest, key.verifiedAt)
		if key.missing && t.entries[key.name].seq == key.seq {
			t.remove(key.name)
		}
	}
	// Each entry that has changed meanwhile may have been part of the surplus. So may one for each new message that is
	// still on its way, since that can have written a purged key again. Only the rest is surely due to markers.
	// A count that stays too high costs another verification, whereas one that is too low would hide a purge.
	changed := t.superseded - v.superseded + int(latest-seen)
	dueToMarkers := max(v.surplus-changed, 0)
	t.markers.dropped = max(t.markers.dropped-dueToMarkers, 0)
	return f.chargeLocked()
}
