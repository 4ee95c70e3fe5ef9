package mirror

import (
	"context"
	"reflect"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// An upstream that is restored from a backup has a new identity, like one that is recreated. A source reads both from
// the beginning. But a restore keeps the sequences and times of the messages, so the source can tell which of them it
// has: it becomes its own predecessor, and leaves out what lies between its first and its last copy.

// firstCopySuffix is appended to a source's offset name for the offset of its first copy. A backup may have older
// messages, which the upstream had removed when the source began.
const firstCopySuffix = " first"

// mayHaveRestored reports whether a message of an upstream with another identity can be one of the range. A message
// that was published to that upstream is not, even if a wrong clock has given it an earlier time.
func (r *copiedRange) mayHaveRestored(s *session, at position) bool {
	return r.Exact && at.time < s.created && at.time >= r.FirstTime
}

// startOver prepares the worker for an upstream with a new identity. It runs on the run goroutine, between sessions.
func (w *worker) startOver(ctx context.Context) error {
	if !w.isMirror {
		if err := w.rememberCopies(ctx); err != nil {
			return err
		}
	}
	w.progress.reset(position{}, "")
	w.missed.rewind()
	return nil
}

// rememberCopies adds what the source has copied to its own predecessors.
func (w *worker) rememberCopies(ctx context.Context) error {
	copied, err := w.copiedRange(ctx)
	if err != nil || copied == nil || !copied.Exact {
		return err
	}
	p := predecessor{Copied: copied}
	list := slices.Clone(w.knownPredecessors())
	if slices.ContainsFunc(list, func(known predecessor) bool { return reflect.DeepEqual(known, p) }) {
		return nil // the worker has restarted, and has copied nothing from the new upstream yet
	}
	list = append(list, p)
	isOnlyRange := func(p predecessor) bool { return p.Copied != nil && p.Consumer == "" }
	if len(list) > maxPredecessors {
		oldest := slices.IndexFunc(list, isOnlyRange)
		list = slices.Delete(list, oldest, oldest+1)
	}
	err = w.stream.Engine().SetSourceOffsets(ctx, []engine.SourceOffset{predecessorsEntry(w.offsetName, list)})
	if err != nil {
		return err
	}
	w.predecessors.Store(&list)
	return nil
}

// noteFirstCopy has the run goroutine store the position of a source's first message from an upstream.
func (w *worker) noteFirstCopy(s *session, at position) {
	name := w.offsetName + firstCopySuffix
	w.unsavedFirst.Store(&engine.SourceOffset{Name: name, Identity: s.identity, Seq: at.seq, Time: at.time})
}

// saveFirstCopy stores what noteFirstCopy has noted, if anything. After a failure, the next call tries again.
func (w *worker) saveFirstCopy(ctx context.Context) error {
	first := w.unsavedFirst.Load()
	if first == nil {
		return nil
	}
	if err := w.stream.Engine().SetSourceOffsets(ctx, []engine.SourceOffset{*first}); err != nil {
		return err
	}
	w.unsavedFirst.CompareAndSwap(first, nil)
	return nil
}

// firstCopyTime returns the time of the first copy from the upstream with an identity, or 0 if it is unknown.
func (w *worker) firstCopyTime(ctx context.Context, identity string) (int64, error) {
	if err := w.saveFirstCopy(ctx); err != nil {
		return 0, err
	}
	first, err := w.stream.Engine().SourceOffset(ctx, w.offsetName+firstCopySuffix)
	if err != nil || first.Identity != identity {
		return 0, err
	}
	return first.Time, nil
}
