package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

const (
	minRecoveryPause = 250 * time.Millisecond
	maxRecoveryPause = 4 * time.Second
	// recoveryMemory is how long a replica must run before earlier failures no longer lengthen the pause.
	recoveryMemory = 30 * time.Second
	// reloadAttempts is how often a machine may fail to reload before the replica catches up instead.
	reloadAttempts = 3
)

// resumption is the supervisor's state for a replica whose store has failed.
type resumption struct {
	stopped  bool
	failed   *instance // the one that ran at the failure
	attempts int
	reloads  int
	next     time.Time
}

// recover stops a replica whose store has failed, and tries to resume. It reports whether it has.
func (s *supervisor) recover() bool {
	r := &s.resumption
	if !r.stopped {
		cause := s.disk.Load().writer.failure()
		if time.Since(r.next) > recoveryMemory {
			r.attempts = 0
			s.logger.Error("Replica has stopped and will try to resume", "error", cause)
		}
		r.stopped = true
		r.failed = s.instance.Load()
		r.next = time.Now()
		s.setErr(cause)
		s.stopInstance()
		s.announce()
		s.report()
		s.halt()
		s.cancelCatchUp()
		s.report()
		if r.attempts > 0 {
			r.next = time.Now().Add(wait.Delay(minRecoveryPause, maxRecoveryPause, r.attempts))
		}
	}
	if time.Now().Before(r.next) {
		return false
	}
	err := s.reopen()
	r.attempts++
	s.setErr(err)
	if err != nil {
		r.next = time.Now().Add(wait.Delay(minRecoveryPause, maxRecoveryPause, r.attempts))
		return false
	}
	r.stopped = false
	r.failed = nil
	r.reloads = 0
	r.next = time.Now()
	if r.attempts == 1 {
		s.logger.Info("Replica has resumed")
	}
	return true
}

func (g *Group) setErr(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.err = err
}

// reopen takes the session up again, and reloads the Raft state and the machine from it.
func (s *supervisor) reopen() error {
	old := s.disk.Load()
	if err := old.writer.drain(s.ctx); err != nil {
		return err
	}
	opening, err := s.options.Store.Reopen(s.ctx)
	if err != nil {
		return fmt.Errorf("reopening the store: %w", err)
	}
	d := s.newDisk(opening.Epoch)
	s.loading.Store(d)
	at, err := s.load(s.ctx, d, nil)
	// Possible if the store seldom syncs.
	if _, last, _ := d.log.extent(); err == nil && last < old.log.promisedIndex() {
		s.logger.Warn("The store has lost entries that were reported durable; the replica rejoins as a new member")
		at.note(recovery.RolledBack)
		err = d.writer.writeAndWait(d.vote.set(d.vote.get().renewed(s.node.random)), d.putPosition(&at))
	}
	s.loading.Store(nil)
	if err != nil {
		d.log.reset(&position{})
		return err
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	old.log.reset(&position{members: old.log.latest()})
	s.resumeAt(d, at)
	if failed := s.resumption.failed; failed != nil && failed.refusedStep.Load() {
		s.record(recovery.StepFailed)
	}
	if !s.state().May().Apply {
		return nil
	}
	if err = s.reload(); err == nil {
		return nil
	}
	s.resumption.reloads++
	if s.resumption.reloads >= reloadAttempts && len(at.members.list) > 1 && s.ctx.Err() == nil {
		s.logger.Error("Replica cannot load its state and catches up anew", "error", err)
		s.ReportUnloaded()
		return nil
	}
	d.writer.fail(err)
	return errors.Join(err, s.ctx.Err())
}

// reload makes the machine's memory match the store. The caller holds applying.
func (g *Group) reload() error {
	if err := g.machine.Reload(g.ctx); err != nil {
		return fmt.Errorf("reloading: %w", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stale = false
	return nil
}
