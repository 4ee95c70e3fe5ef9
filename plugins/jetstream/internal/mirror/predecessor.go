package mirror

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// A source with other filters is a new source. It gets a new consumer, and starts at the upstream's beginning, where
// messages may wait that only the new filters select. That needs two more steps:
//
//   - With interest or work queue retention, the old consumer is all that retains the waiting messages. It is deleted
//     once the new ones exist.
//   - The upstream may still have messages that the old source has copied. The new one leaves them out.
//
// So each source has a list of its predecessors. The list is stored before the update, as the identity of an additional
// source offset, and so survives a restart and a change of leader.

// predecessorsSuffix is appended to a source's offset name for that entry.
const predecessorsSuffix = " predecessors"

// maxPredecessors is how many a source remembers, apart from those whose consumers are not deleted yet.
const maxPredecessors = 16

// maxReleaseDelay is the longest pause between attempts to delete their consumers, which a permission may forbid.
const maxReleaseDelay = 10 * time.Minute

// predecessor is a former mirror or source of the same upstream, or the source itself with an upstream that has since
// been restored or recreated; see restored.go.
type predecessor struct {
	// Consumer is the name of its durable consumer, if it may have one. It is empty once that is deleted.
	Consumer string `json:"consumer,omitempty"`
	// Copied is nil if the source has run beside this predecessor, and so makes copies of its own.
	Copied *copiedRange `json:"copied,omitempty"`
	// Start is set instead if the predecessor is the source itself, before an update of its start. Such an update does
	// not move a source, so it has never had the messages before its former start.
	Start *start `json:"start,omitempty"`
}

// start is the first sequence and the first time, in Unix ns, that a source copies.
type start struct {
	Seq  uint64 `json:"seq"`
	Time int64  `json:"time"`
}

func startOf(u *api.StreamSource) start {
	if u.StartTime == nil {
		return start{Seq: u.StartSeq}
	}
	return start{u.StartSeq, u.StartTime.UnixNano()}
}

// latestStart returns the latest start that the worker's source has had.
func (w *worker) latestStart() start {
	latest := startOf(w.upstream)
	for _, p := range w.knownPredecessors() {
		if p.Start != nil {
			latest = start{max(latest.Seq, p.Start.Seq), max(latest.Time, p.Start.Time)}
		}
	}
	return latest
}

func isStart(p predecessor) bool { return p.Start != nil }

// copiedRange describes the messages that a predecessor has copied. Its times are the upstream's, in Unix ns.
type copiedRange struct {
	Filters  []string `json:"filters"`
	Identity string   `json:"identity"`
	First    start    `json:"first"`
	LastSeq  uint64   `json:"last_seq"`
	LastTime int64    `json:"last_time"`
	// Exact says that LastTime is the time of a message. Otherwise it is only an upper bound.
	Exact bool `json:"exact,omitempty"`
	// FirstTime is the time of the first message that was copied, or 0 if that is unknown.
	FirstTime int64 `json:"first_time,omitempty"`
}

// anyIdentity in a copiedRange matches each upstream, which only the sequences and times then tell apart.
const anyIdentity = "*"

func (r *copiedRange) contains(s *session, name []byte, at position) bool {
	if r == nil {
		return false
	}
	isSameUpstream := r.Identity == s.identity || r.Identity == anyIdentity
	if !isSameUpstream && !r.mayHaveRestored(s, at) {
		return false
	}
	if at.seq < r.First.Seq || at.seq > r.LastSeq {
		return false
	}
	if at.time < r.First.Time || at.time > r.LastTime { // before its start, or under a sequence that is used again
		return false
	}
	return slices.ContainsFunc(r.Filters, func(filter string) bool { return subject.Matches(filter, name) })
}

// copiedByPredecessor reports whether the stream has a delivered message from a former source.
func (w *worker) copiedByPredecessor(s *session, name []byte, at position) bool {
	return slices.ContainsFunc(w.knownPredecessors(), func(p predecessor) bool {
		return p.Copied.contains(s, name, at)
	})
}

func (w *worker) knownPredecessors() []predecessor {
	if list := w.predecessors.Load(); list != nil {
		return *list
	}
	return nil
}

// loadPredecessors reads the worker's list, once.
func (w *worker) loadPredecessors(ctx context.Context) error {
	if w.predecessors.Load() != nil {
		return nil
	}
	list, err := readEntry[[]predecessor](ctx, w.stream.Engine(), w.offsetName+predecessorsSuffix)
	if err != nil {
		return err
	}
	if w.naming == byTransforms && w.ownsConsumer() { // under release 0.11 such sources have shared one consumer
		shared := ownConsumerName(w.env.Name, w.env.Account, w.env.Domain, w.upstream, byFilters)
		list = append(list, predecessor{Consumer: shared})
	}
	w.predecessors.Store(&list)
	return nil
}

// predecessorsEntry returns the source offset that stores a list, or deletes it if it is empty.
func predecessorsEntry(offsetName string, list []predecessor) engine.SourceOffset {
	if len(list) == 0 {
		return engine.SourceOffset{Name: offsetName + predecessorsSuffix}
	}
	return newEntry(offsetName+predecessorsSuffix, list)
}

// sameUpstream reports whether two mirrors or sources copy from the same stream.
func sameUpstream(a, b *api.StreamSource) bool {
	prefix := func(u *api.StreamSource) string {
		if u.External == nil {
			return ""
		}
		return u.External.APIPrefix
	}
	return a.Name == b.Name && prefix(a) == prefix(b)
}

// releasePredecessors deletes the consumers of the predecessors, once every worker of the upstream has its own. It runs
// on the run goroutine, during a session.
func (w *worker) releasePredecessors(ctx context.Context, s *session) {
	hasConsumer := func(p predecessor) bool { return p.Consumer != "" }
	if !slices.ContainsFunc(w.knownPredecessors(), hasConsumer) || w.env.Now() < w.releaseAt {
		return
	}
	inUse, complete := w.consumersOfUpstream()
	if !complete {
		return
	}
	var rest []predecessor
	for _, p := range w.knownPredecessors() {
		isOwned := hasConsumer(p) && !slices.Contains(inUse, p.Consumer) // a source with the same filters continues it
		if isOwned && !w.deleteAndConfirm(ctx, s, p.Consumer) {
			if w.releaseDelay == 0 && ctx.Err() == nil {
				w.env.Log.Warn("The consumer of a former source could not be deleted yet, and retains messages",
					"upstream", w.upstream.Name, "consumer", p.Consumer)
			}
			w.releaseDelay = min(max(2*w.releaseDelay, retryStep), maxReleaseDelay)
			w.releaseAt = w.env.Now() + int64(w.releaseDelay)
			return
		}
		if p.Copied != nil {
			rest = append(rest, predecessor{Copied: p.Copied})
		}
	}
	rest = rest[max(len(rest)-maxPredecessors, 0):]
	if i := slices.IndexFunc(w.knownPredecessors(), isStart); i >= 0 {
		rest = append(rest, w.knownPredecessors()[i])
	}
	w.predecessors.Store(&rest)
	// After a failure, the next start repeats the deletions.
	_ = w.stream.Engine().SetSourceOffsets(ctx, []engine.SourceOffset{predecessorsEntry(w.offsetName, rest)})
}

// consumersOfUpstream returns the names of the consumers that the stream's workers have on the upstream of this one,
// and whether each of them has one.
func (w *worker) consumersOfUpstream() (names []string, complete bool) {
	workers := w.set.configured.Load()
	if workers == nil || !slices.Contains(*workers, w) { // Configure has not ended
		return nil, false
	}
	for _, other := range *workers {
		switch {
		case !sameUpstream(other.upstream, w.upstream):
		case !other.hasConsumer.Load():
			return nil, false
		case other.ownsConsumer():
			names = append(names, other.consumerName())
		default:
			names = append(names, other.upstream.Consumer.Name)
		}
	}
	return names, true
}

// deleteAndConfirm reports whether the upstream has confirmed that a consumer is gone.
func (w *worker) deleteAndConfirm(ctx context.Context, s *session, name string) bool {
	select {
	case <-s.responses: // to an earlier attempt
	default:
	}
	if ctx.Err() != nil || !w.requestDeletion(name, s.reply) {
		return false
	}
	r, err := w.awaitOutcome(ctx, s, createTimeout)
	return err == nil && confirmsDeletion(r.body)
}
