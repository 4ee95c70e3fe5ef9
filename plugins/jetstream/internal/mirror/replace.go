package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Replacement is an update of the sources, whose configuration is not stored yet. The caller ends it with Abort, or
// with [Set.Configure] once that is stored.
type Replacement struct {
	set        *Set
	hasStopped bool // any workers
}

// BeginReplacement prepares the sources for the configuration next. If that replaces sources by others of the same
// upstream, it stops them, and stores them as the predecessors of the others. After an error, they run again.
func (s *Set) BeginReplacement(ctx context.Context, next *api.StreamConfig) (Replacement, error) {
	stopped, err := s.handOver(ctx, next)
	r := Replacement{set: s, hasStopped: stopped}
	if err != nil {
		return Replacement{}, r.Abort(err)
	}
	return r, nil
}

// Abort starts the stopped sources again. It returns the cause, joined with its own failure.
func (r Replacement) Abort(cause error) error {
	if !r.hasStopped {
		return cause
	}
	return errors.Join(cause, r.set.Configure(r.set.stream.Config()))
}

// successor is a source of the next configuration.
type successor struct {
	upstream   *api.StreamSource
	offsetName string
	naming     naming
	filters    []filter
}

func (n successor) continues(w *worker) bool { return !w.isMirror && w.offsetName == n.offsetName }

// handOver reports whether it has stopped any workers.
func (s *Set) handOver(ctx context.Context, next *api.StreamConfig) (stopped bool, err error) {
	var successors []successor
	for _, u := range next.Sources {
		filters, err := compileFilters(u)
		if err != nil {
			return false, err
		}
		offsetName := sourceLabel(u) + " " + sourceRules(filters)
		successors = append(successors, successor{u, offsetName, namingOf(u, false, next.Sources), filters})
	}
	groups := s.stopReplaced(successors)
	if len(groups) == 0 {
		return false, nil
	}
	var entries []engine.SourceOffset
	inherited := make(map[string][]predecessor)
	for _, group := range groups { // without s.mu, so that the stream's info does not wait for the store
		left, err := predecessorsIn(ctx, group, successors)
		if err != nil {
			return true, err
		}
		if isAmbiguous(group, successors) {
			left = withoutCopied(left)
		}
		for _, n := range successors {
			if sameUpstream(n.upstream, group[0].upstream) {
				inherited[n.offsetName] = n.inherit(left, group)
				entries = append(entries, predecessorsEntry(n.offsetName, inherited[n.offsetName]))
			}
		}
	}
	if err := s.stream.Engine().SetSourceOffsets(ctx, entries); err != nil {
		return true, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inherited = inherited
	return true, nil
}

// isAmbiguous reports whether two sources that leave, or two new ones, select the same message. A new source could then
// take the copy that was made for the other one for its own.
func isAmbiguous(group []*worker, successors []successor) bool {
	var leaving, arriving [][]filter
	for _, w := range group {
		if !isContinued(w, successors) {
			leaving = append(leaving, w.filters)
		}
	}
	for _, n := range successors {
		if sameUpstream(n.upstream, group[0].upstream) && !slices.ContainsFunc(group, n.continues) {
			arriving = append(arriving, n.filters)
		}
	}
	return anyOverlap(leaving) || anyOverlap(arriving)
}

// anyOverlap reports whether two of some sources, given by their filters, select a common subject.
func anyOverlap(sources [][]filter) bool {
	for i, filters := range sources {
		others := slices.Concat(sources[i+1:]...)
		for _, f := range filters {
			overlaps := func(other filter) bool { return subject.Intersects(f.source, other.source) }
			if slices.ContainsFunc(others, overlaps) {
				return true
			}
		}
	}
	return false
}

// withoutCopied keeps only the consumers of some predecessors. Their successors may repeat messages, but skip none.
func withoutCopied(all []predecessor) (consumers []predecessor) {
	for _, p := range all {
		if p.Consumer != "" {
			consumers = append(consumers, predecessor{Consumer: p.Consumer})
		}
	}
	return consumers
}

func isContinued(w *worker, successors []successor) bool {
	return slices.ContainsFunc(successors, func(n successor) bool { return n.continues(w) })
}

// stopReplaced stops all workers of each upstream that keeps a source, and loses or changes one. It returns them by
// upstream. Those that stay start again, with their new lists.
func (s *Set) stopReplaced(successors []successor) (groups [][]*worker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.workers {
		sharesUpstream := func(n successor) bool { return sameUpstream(n.upstream, w.upstream) }
		isUnchanged := func(n successor) bool {
			return n.continues(w) && n.naming == w.naming && startOf(n.upstream) == startOf(w.upstream)
		}
		isReplaced := !slices.ContainsFunc(successors, isUnchanged) && slices.ContainsFunc(successors, sharesUpstream)
		if w.replaced || !isReplaced {
			continue
		}
		group := slices.DeleteFunc(slices.Clone(s.workers), func(other *worker) bool {
			return !sameUpstream(other.upstream, w.upstream)
		})
		for _, member := range group {
			member.replaced = true
			member.cancel(errRemoved)
			<-member.done
			member.service.Close()
		}
		groups = append(groups, group)
	}
	return groups
}

// predecessorsIn returns the stopped workers that no successor continues, each after its own predecessors.
func predecessorsIn(ctx context.Context, group []*worker, successors []successor) (all []predecessor, err error) {
	for _, w := range group {
		if err := cmp.Or(w.endSubmissions(ctx), w.loadImportedConsumer(ctx), w.loadPredecessors(ctx)); err != nil {
			return nil, err
		}
		if isContinued(w, successors) {
			continue
		}
		if !w.ownsConsumer() { // the filters and the start of its consumer are unknown, and so is what it has copied
			all = append(all, withoutCopied(w.knownPredecessors())...)
			continue
		}
		p := predecessor{Consumer: w.consumerName()}
		p.Copied, err = w.copiedRange(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(slices.Clone(w.knownPredecessors()), isStart)...)
		all = append(all, p)
	}
	return all, nil
}

// endSubmissions waits for a batch that is on its way to the engine, and lets no other follow. Closing the service does
// neither, so the offset could lack that batch.
func (w *worker) endSubmissions(ctx context.Context) error {
	if !w.submitMu.LockContext(ctx) {
		return ctx.Err()
	}
	defer w.submitMu.Unlock()
	w.submitsNoMore = true
	return nil
}

// inherit returns the list of a successor, given the predecessors that leave a group of workers.
func (n successor) inherit(left []predecessor, group []*worker) []predecessor {
	i := slices.IndexFunc(group, n.continues)
	if i < 0 {
		return left
	}
	list := slices.DeleteFunc(slices.Clone(group[i].knownPredecessors()), isStart)
	if former := group[i].latestStart(); former != startOf(n.upstream) {
		list = append(list, predecessor{Start: &former})
	}
	if w := group[i]; w.ownsConsumer() && w.naming != n.naming { // its consumer gets another name
		list = append(list, predecessor{Consumer: w.consumerName()})
	}
	return append(list, withoutCopied(left)...)
}

// copiedRange returns what a worker without a session has copied, or nil if that is nothing or unknown.
func (w *worker) copiedRange(ctx context.Context) (*copiedRange, error) {
	stored, err := w.stream.Engine().SourceOffset(ctx, w.offsetName) // waits for the messages in flight
	if err != nil {
		return nil, err
	}
	last, err := w.loadOffset(ctx)
	if errors.Is(err, engine.ErrUnreadable) { // the successor may then repeat messages, but skips none
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := &copiedRange{Identity: w.progress.upstreamIdentity(), First: w.latestStart()}
	if !w.isMirror && stored.Identity == r.Identity {
		last = last.advance(position{stored.Seq, stored.Time})
	}
	if last.seq == 0 {
		return nil, nil
	}
	r.LastSeq = last.seq
	r.Exact = last.hasTime()
	r.LastTime = cmp.Or(last.time, w.env.ToWall(w.env.Now()))
	for _, f := range w.filters {
		r.Filters = append(r.Filters, f.source)
	}
	r.FirstTime, err = w.firstCopyTime(ctx, r.Identity)
	return r, err
}
