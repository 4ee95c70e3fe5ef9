package tiered

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// obstacle is damage that keeps the worker from copying records.
type obstacle struct {
	err   error
	found time.Time
}

// expired reports whether the work is no longer due: if it were, the obstacle would have been found again.
func (o obstacle) expired(tick time.Duration) bool {
	return time.Since(o.found) > (blockedTicks+5)*tick
}

// obstacles is the worker's list of what RemoteStatus.Blocked reports.
type obstacles struct {
	blockedLogs    map[storage.LogID]obstacle // in the local store
	blockedObjects map[*remoteObject]obstacle // with erased records
}

func newObstacles() obstacles {
	return obstacles{make(map[storage.LogID]obstacle), make(map[*remoteObject]obstacle)}
}

// blockLog leaves a log out of the uploads until its damage is gone, or for blockedTicks.
func (w *worker) blockLog(log storage.LogID, damage error) {
	w.skipUntil[log] = time.Now().Add(blockedTicks * w.tick)
	w.blockedLogs[log] = w.newObstacle(fmt.Errorf("a log is not uploaded beyond its damage: %w", damage))
}

// blockErasure reports an object that keeps its erased records, because others in it are damaged.
func (w *worker) blockErasure(o *remoteObject, damage error) {
	w.blockedObjects[o] = w.newObstacle(fmt.Errorf("an object with erased messages cannot be rewritten: %w", damage))
}

func (w *worker) newObstacle(err error) obstacle {
	if len(w.blockedLogs)+len(w.blockedObjects) == 0 {
		w.log.Error("Damaged messages hold up the maintenance of objects", "error", err)
	}
	return obstacle{err, time.Now()}
}

// reviewObstacles forgets the obstacles that are gone, lets their logs be uploaded at once, and reports the latest of
// the others.
func (w *worker) reviewObstacles(ctx context.Context) {
	for log, o := range w.blockedLogs {
		if o.expired(w.tick) || w.isMended(ctx, log, o.err) {
			delete(w.blockedLogs, log)
			w.skipUntil[log] = time.Time{} // not deleted, so that planOffload lists the logs again
			w.ageDue = time.Time{}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.blockedObjects, func(object *remoteObject, o obstacle) bool {
		inUse := slices.ContainsFunc(object.extents, func(e *extent) bool { return !e.retired })
		return !inUse || o.expired(w.tick)
	})
	var latest obstacle
	for _, o := range slices.AppendSeq(slices.Collect(maps.Values(w.blockedLogs)), maps.Values(w.blockedObjects)) {
		if o.found.After(latest.found) {
			latest = o
		}
	}
	w.blocked = latest.err
}

// isMended reports whether the local records that cause names can be read again, or have been removed.
func (w *worker) isMended(ctx context.Context, log storage.LogID, cause error) bool {
	damage, ok := errors.AsType[*storage.DamageError](cause)
	if !ok || damage.Range.First == 0 { // it names no records
		return false
	}
	err := storage.EachRecord(ctx, w.local, log, damage.Range, func(page []storage.Record) error {
		if slices.ContainsFunc(page, func(r storage.Record) bool { return !r.Intact() }) {
			return cause
		}
		return nil
	})
	return err == nil || errors.Is(err, storage.ErrNoLog)
}
