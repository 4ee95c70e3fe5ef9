package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// ErrStopped is the error of calls into a plugin that failed so often that it is not started
// again.
var ErrStopped = errors.New("the plugin failed too often and will not be restarted")

// errClosed is the error of calls into a driver that is closed.
var errClosed = errors.New("the driver is closed")

// supervisor keeps a driver open: when its plugin has ended, or does not answer, it opens the
// driver anew.
type supervisor struct {
	place   place
	opening *opening
	pace    pace
	log     *slog.Logger
	cancel  context.CancelFunc
	ended   chan struct{}   // closed when keep has returned
	forget  func()          // called when the driver is closed
	renew   chan chan error // takes demands for another session, each with where to say what came of it

	mu      sync.Mutex    // guards all below
	current *session      // nil while none is open
	changed chan struct{} // closed, and made anew, when anything of this changes
	status  artefact.Status
}

// supervise opens the driver and keeps it open until close.
func supervise(ctx context.Context, where place, o *opening, p pace, log *slog.Logger) (*supervisor, error) {
	s := &supervisor{place: where, opening: o, pace: p, log: log, ended: make(chan struct{}), changed: make(chan struct{}), renew: make(chan chan error)}
	s.turn(artefact.Starting, nil, nil)
	first, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	s.turn(artefact.Running, first, nil)
	ctx, s.cancel = context.WithCancel(context.Background())
	go s.keep(ctx, first)
	return s, nil
}

// open starts the plugin and opens the driver in it.
func (s *supervisor) open(ctx context.Context) (*session, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.pace.start, fmt.Errorf("not ready within %v", s.pace.start))
	defer cancel()
	c, err := s.place.connect(ctx)
	if err != nil {
		return nil, err
	}
	opened, err := openSession(ctx, c, s.opening)
	if err != nil {
		c.close()
		return nil, err
	}
	return opened, nil
}

// turn goes over to a state.
func (s *supervisor) turn(state artefact.State, current *session, reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = current
	s.status.State, s.status.Since, s.status.Reason = state, time.Now(), reason
	s.status.Instances, s.status.PID = 0, 0
	if current != nil {
		s.status.Instances, s.status.PID = 1, current.pid
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// keep replaces the session whenever it is over, until ctx ends.
func (s *supervisor) keep(ctx context.Context, current *session) {
	defer close(s.ended)
	failures := 0 // in a row
	for {
		told, reason := s.watch(ctx, current)
		if ctx.Err() != nil {
			return
		}
		if current.served.Load() {
			failures = 0
		}
		s.turn(artefact.Restarting, nil, reason)
		if told == nil {
			current.abandon()
			current = nil
		} else {
			if current, reason = s.exchange(ctx, current); current != nil {
				s.turn(artefact.Running, current, nil)
			}
			told <- reason
			if current != nil {
				continue
			}
		}
		if current = s.revive(ctx, &failures, reason); current == nil {
			return
		}
	}
}

// revive starts a plugin that is gone until it serves, and counts the failures. It returns nil when ctx ends first.
func (s *supervisor) revive(ctx context.Context, failures *int, reason error) (current *session) {
	for current == nil {
		*failures++
		var told chan error
		select {
		case <-s.due(*failures, reason):
		case told = <-s.renew:
			*failures = 0
		case <-ctx.Done():
			return nil
		}
		if current, reason = s.open(ctx); reason != nil {
			s.turn(artefact.Restarting, nil, reason)
		} else {
			s.mu.Lock()
			s.status.Restarts++
			s.mu.Unlock()
			s.turn(artefact.Running, current, nil)
			s.log.Info("Plugin recovered", "pid", current.pid)
		}
		if told != nil {
			told <- reason
		}
		if refused := new(RefusedError); errors.As(reason, &refused) {
			*failures = min(*failures, s.pace.starts-1) // the plugin is well, and may change its mind
		}
	}
	return current
}

// due tells when it is time for another start; after too many failures it never is.
func (s *supervisor) due(failures int, reason error) <-chan time.Time {
	if failures > s.pace.starts {
		s.log.Error("Plugin failed too often and will not be restarted", "failures", failures, "error", reason)
		s.turn(artefact.Stopped, nil, reason)
		return nil
	}
	wait := s.pace.wait(failures)
	s.log.Error("Plugin is down, restarting it", "error", reason, "in", wait.Round(time.Millisecond))
	return time.After(wait)
}

// watch returns when the session is over or ctx ends, and says why. If another is to take its place it also returns whom to
// tell what came of that.
func (s *supervisor) watch(ctx context.Context, current *session) (told chan<- error, reason error) {
	checks := time.NewTicker(s.pace.check)
	defer checks.Stop()
	for {
		select {
		case <-current.over:
			return nil, current.why()
		case <-ctx.Done():
			return nil, nil
		case <-current.stuck:
			current.served.Store(true) // a message must not be able to stop the plugin for good
			if current.kill != nil {
				current.kill()
			}
			return nil, errStuck
		case told := <-s.renew:
			return told, errRenewed
		case <-checks.C:
			if err := s.check(ctx, current); err != nil {
				return nil, err
			}
			current.served.Store(true)
		}
	}
}

// errRenewed is why a plugin is closed that is well.
var errRenewed = errors.New("the plugin is being replaced")

// exchange has another plugin take the place of one that is well. That one stays until the driver is open in the other, and a
// store there holds what it held here; else the driver is opened in the old plugin again, which is returned with the reason.
func (s *supervisor) exchange(ctx context.Context, old *session) (*session, error) {
	closing, cancel := context.WithTimeout(ctx, s.pace.close)
	defer cancel()
	closed, err := s.finish(closing, old)
	if err != nil {
		s.log.Error("The plugin was not closed properly", "error", err)
		old.connection.close()
		return s.open(ctx)
	}
	next, err := s.open(ctx)
	if err == nil && s.opening.contract == proto.Storage {
		if err = unchanged(closed, next.opened); err != nil {
			_, _ = next.end(closing) // it is of no use however it ends
		}
	}
	if err == nil {
		old.connection.close()
		return next, nil
	}
	reopening, cancel := context.WithTimeout(ctx, s.pace.start)
	defer cancel()
	again, failed := openSession(reopening, old.connection, s.opening)
	if failed != nil {
		old.connection.close()
		return nil, fmt.Errorf("%w; reopening the old plugin failed: %w", err, failed)
	}
	s.log.Error("Keeping the old plugin: the new one could not take over", "error", err)
	return again, err
}

// finish closes the driver of a session. The time that this may take is not spent on a plugin that hangs.
func (s *supervisor) finish(ctx context.Context, current *session) (*pluginpb.Closed, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(ending, func() {
		if err := s.check(context.WithoutCancel(ctx), current); err != nil {
			cancel(err)
		}
	}).Stop()
	return current.finish(ctx)
}

// restart has the session exchanged, and returns when another is open, or why the old plugin goes on.
func (s *supervisor) restart(ctx context.Context) error {
	told := make(chan error, 1)
	select {
	case s.renew <- told:
	case <-s.ended:
		return errClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case err := <-told:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// errHangs is why a plugin is killed that lives.
var errHangs = errors.New("plugin is not responding")

// check asks the plugin whether it still answers.
func (s *supervisor) check(ctx context.Context, current *session) error {
	ctx, cancel := context.WithTimeout(ctx, s.pace.answer)
	defer cancel()
	_, err := grpc_health_v1.NewHealthClient(current.conn).Check(ctx, new(grpc_health_v1.HealthCheckRequest))
	if status.Code(err) == codes.DeadlineExceeded {
		return errHangs
	}
	return nil // any other answer is one; that the connection is gone is noticed otherwise
}

// session returns the session that is open, and waits for it while the plugin is about to be
// started again.
func (s *supervisor) session(ctx context.Context) (*session, error) {
	for {
		s.mu.Lock()
		current, changed, state, reason := s.current, s.changed, s.status.State, s.status.Reason
		s.mu.Unlock()
		switch {
		case current != nil && !current.gone() && !current.isStuck():
			return current, nil
		case state == artefact.Stopped:
			return nil, fmt.Errorf("%w: %w", ErrStopped, reason)
		case state == artefact.Idle:
			return nil, errClosed
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("the plugin is unavailable: %w", reason)
		}
	}
}

// close closes the driver and ends its plugin. It returns what the driver said at the end.
func (s *supervisor) close(ctx context.Context) (*pluginpb.Closed, error) {
	s.cancel()
	<-s.ended
	s.mu.Lock()
	current := s.current
	s.mu.Unlock()
	s.turn(artefact.Idle, nil, nil)
	defer s.forget()
	if current == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.pace.close, errNotClosed)
	defer cancel()
	defer current.connection.close()
	return s.finish(ctx, current)
}

// how returns the state of the plugin.
func (s *supervisor) how() artefact.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// call makes a call into the driver. When the plugin ends meanwhile the call is made once more,
// into the one that takes its place.
func call[T any](ctx context.Context, s *supervisor, made func(context.Context, *session) (T, error)) (answer T, err error) {
	for range 2 {
		var current *session
		if current, err = s.session(ctx); err != nil {
			return answer, err
		}
		answer, err = made(current.context(ctx), current)
		if err == nil {
			current.served.Store(true)
			return answer, nil
		}
		if errors.Is(ctx.Err(), context.Canceled) || !current.lost(err) {
			break
		}
	}
	return answer, s.opening.privacy.hide(told(ctx, err))
}

// passed reports whether the deadline of a context is over, which the context itself may not have noticed yet.
func passed(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}

// told is an error of a call without what gRPC says around it.
func told(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case status.Code(err) == codes.Canceled, passed(ctx): // nobody here has: the deadline, which the plugin is told, has come there first
		return context.DeadlineExceeded
	}
	if s, ok := status.FromError(err); ok {
		return errors.New(s.Message())
	}
	return err
}
