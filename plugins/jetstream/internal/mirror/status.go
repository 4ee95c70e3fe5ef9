package mirror

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// activity records since when a worker has made no progress. Its times are steady, in Unix ns.
type activity struct {
	movedAt atomic.Int64
	failure atomic.Pointer[failure] // nil once copying works
}

// failure is the latest error of a series, with the time of the first.
type failure struct {
	err   error
	since int64
}

// moved records that a message was stored, or that none waits.
func (a *activity) moved(now int64) {
	a.movedAt.Store(now)
	if a.failure.Load() != nil {
		a.failure.Store(nil)
	}
}

func (a *activity) failed(err error, now int64) {
	latest := &failure{err, now}
	if previous := a.failure.Load(); previous != nil {
		latest.since = previous.since
	}
	a.failure.Store(latest)
}

// Transfers returns the status of the mirror, or of each source. A sealed stream is meant to copy nothing.
func (s *Set) Transfers() (all []transfer.Status) {
	if s.stream.Config().Sealed {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	uses := make(map[string]int)
	for _, w := range s.workers {
		status := w.status()
		uses[status.Name]++
		if n := uses[status.Name]; n > 1 { // another filter on the same upstream
			status.Name += fmt.Sprintf(".%d", n)
		}
		all = append(all, status)
	}
	return all
}

func (w *worker) status() transfer.Status {
	s := transfer.Status{
		Kind: transfer.Source, Account: w.env.Account, Stream: w.env.Name, Name: w.upstream.Name,
		Backlog: max(w.lag.Load(), w.progress.uncommitted()), Missed: w.missed.count(),
	}
	if w.isMirror {
		s.Kind = transfer.Mirror
	}
	if w.isExternal() {
		s.Name += "@" + w.upstream.External.APIPrefix
	}
	if s.Backlog > 0 {
		s.WaitingSince = time.Unix(0, w.env.ToWall(w.activity.movedAt.Load()))
	}
	if f := w.activity.failure.Load(); f != nil { // the backlog of an unreachable upstream is unknown
		s.WaitingSince = time.Unix(0, w.env.ToWall(f.since))
		s.LastError = wire.Redact(f.err).Error()
		if cause := w.info().Error; cause != nil {
			s.LastError = cause.Description
		}
	}
	return s
}
