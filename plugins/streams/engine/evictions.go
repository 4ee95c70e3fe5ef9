package engine

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/evictlog"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

// An eviction is the removal of a message by a limit: of messages, bytes, messages per subject, age or TTL. Deletions,
// purges, rollups and acknowledgements remove messages on purpose, and are none.

const (
	// maxEvictionLogs is how many filter patterns of one stream have a log. A further one replaces the oldest.
	maxEvictionLogs = 1024
	// maxBulkEvictions is how many sequences are examined when a limit is lowered, while the stream is locked.
	maxBulkEvictions = 1 << 20
)

// evictor removes messages for the limits, and records that for the readers that copy the stream. Nothing of it is
// stored or replicated.
type evictor struct {
	stream   *Stream
	watched  bool     // a consumer has counted evictions
	logs     any      // see logsOf
	patterns []string // of logs, oldest first
}

// evictionLog has the evictions that match one pattern.
type evictionLog struct {
	evictlog.Log
	from uint64 // lower sequences were gone when the log began
}

// evictLocked removes one message.
func (v *evictor) evictLocked(wb *writeBatch, seq uint64) {
	v.noteLocked(seq)
	v.stream.removeLocked(wb, seq)
}

// evictBeforeLocked removes all messages below end.
func (v *evictor) evictBeforeLocked(wb *writeBatch, end uint64) {
	s := v.stream
	if v.watched {
		eachInChunks(s.index, max(s.state.First, end-min(end, maxBulkEvictions)), end, nil, nil, v.noteLocked)
	}
	s.truncateLocked(wb, end)
}

// trimSubjectLocked removes the oldest messages of a subject until at most keep remain.
func (v *evictor) trimSubjectLocked(wb *writeBatch, id index.SubjectID, keep int64) {
	x := v.stream.index
	for id != index.NoSubject && x.CountOf(id) > keep && x.Err() == nil {
		v.evictLocked(wb, x.FirstOf(id))
	}
}

// noteLocked records the eviction of a message that is still in the index.
func (v *evictor) noteLocked(seq uint64) {
	if !v.watched {
		return
	}
	x, cs := v.stream.index, &v.stream.consumers
	m, ok := x.Get(seq)
	if !ok {
		return
	}
	if logsOf(v).Len() > 0 {
		logsOf(v).Match(subject.View(x.Name(m.Subject)), func(l *evictionLog) bool {
			l.Add(seq)
			return true
		})
	}
	cs.pass++
	cs.routes.each(x, m.Subject, func(r *route) bool {
		for _, member := range r.lists[roleCounting] {
			if c := member.consumer; c.routing.firstVisit(cs.pass) {
				c.evictions.noteLocked(seq)
			}
		}
		return true
	})
}

// logLocked returns the log of a pattern, and begins it if necessary.
func (v *evictor) logLocked(pattern string) *evictionLog {
	if l, _ := logsOf(v).Get(pattern); l != nil {
		return l
	}
	if len(v.patterns) == maxEvictionLogs {
		logsOf(v).Delete(v.patterns[0])
		v.patterns = slices.Delete(v.patterns, 0, 1)
	}
	l := &evictionLog{from: v.stream.state.First}
	if v.logs == nil {
		v.logs = new(subject.Tree[*evictionLog])
	}
	logsOf(v).Set(pattern, l)
	v.patterns = append(v.patterns, pattern)
	return l
}

// forgetLocked drops the logs, which would lack what another leader has evicted.
func (v *evictor) forgetLocked() {
	if len(v.patterns) > 0 {
		*v = evictor{stream: v.stream, watched: true}
	}
}

// noLogs stands for a tree that has not been made yet. It stays empty.
var noLogs subject.Tree[*evictionLog]

// logsOf returns the tree in v.logs. Every importer would compile the methods of a generic field again.
func logsOf(v *evictor) *subject.Tree[*evictionLog] {
	if tree, made := v.logs.(*subject.Tree[*evictionLog]); made {
		return tree
	}
	return &noLogs
}
