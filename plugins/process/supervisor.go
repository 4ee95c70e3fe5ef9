package process

import (
	"cmp"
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

// ErrStopped is the error of calls into a plugin that has failed too often for them to wait for its restart.
var ErrStopped = errors.New("the plugin failed too often")

// errClosed is the error of calls into a driver that is closed.
var errClosed = errors.New("the driver is closed")

// supervisor keeps a driver open, and reopens it when its plugin exits or stops responding.
type supervisor struct {
	endpoint endpoint // used only by keep, once that runs
	opening  *opening
	opened   *pluginpb.Opened // the response to the first Open; nil if the plugin was down then
	timing   timing
	log      *slog.Logger
	cancel   context.CancelFunc
	ended    chan struct{} // closed when keep has returned
	forget   func()        // called when the driver is closed
	renew    chan *renewal
	retry    chan struct{} // ends the back-off before a restart

	mu      sync.Mutex    // guards all below
	current *session      // nil while none is open
	changed chan struct{} // closed and replaced on every change of these fields
	status  artefact.Status
}

// renewal is a request to replace the plugin.
type renewal struct {
	endpoint endpoint // of the new plugin; nil for the current one
	result   chan error
}

func newSupervisor(where endpoint, o *opening, p timing, log *slog.Logger) *supervisor {
	return &supervisor{
		endpoint: where,
		opening:  o,
		timing:   p,
		log:      log,
		ended:    make(chan struct{}),
		changed:  make(chan struct{}),
		renew:    make(chan *renewal),
		retry:    make(chan struct{}),
	}
}

// supervise opens the driver and keeps it open until close.
func supervise(ctx context.Context, where endpoint, o *opening, p timing, log *slog.Logger) (*supervisor, error) {
	s := newSupervisor(where, o, p, log)
	s.setState(artefact.Starting, nil, nil)
	first, err := s.open(ctx, where)
	if err != nil {
		return nil, err
	}
	s.opened = first.opened
	s.setState(artefact.Running, first, nil)
	s.startKeeping(first)
	return s, nil
}

// startKeeping keeps the driver open until close. Without a session, the plugin is down for the reason in the status.
func (s *supervisor) startKeeping(first *session) {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	go s.keep(ctx, first)
}

// open starts the plugin and opens the driver in it.
func (s *supervisor) open(ctx context.Context, where endpoint) (*session, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.timing.start, fmt.Errorf("not ready within %v", s.timing.start))
	defer cancel()
	c, err := where.connect(ctx)
	if err != nil {
		return nil, err
	}
	opened, err := where.open(ctx, c, s.opening)
	if err != nil {
		c.close()
		return nil, err
	}
	return opened, nil
}

// setState records a new state.
func (s *supervisor) setState(state artefact.State, current *session, reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = current
	s.status.State = state
	s.status.Since = time.Now()
	s.status.Reason = reason
	s.status.Instances, s.status.PID = 0, 0
	if current != nil {
		s.status.Instances, s.status.PID = 1, current.pid
		s.status.Sum = current.sum
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// keep replaces the session whenever it is over, until ctx ends.
func (s *supervisor) keep(ctx context.Context, current *session) {
	defer close(s.ended)
	failures := 0 // in a row
	if current == nil {
		current = s.revive(ctx, &failures, s.currentStatus().Reason)
	}
	for current != nil {
		request, reason := s.watch(ctx, current)
		if ctx.Err() != nil {
			return
		}
		if current.served.Load() {
			failures = 0
		}
		s.setState(artefact.Restarting, nil, reason)
		previous := current
		if request == nil {
			current.abandon()
			current = nil
		} else {
			current, reason = s.exchange(ctx, current, s.endpointFor(request))
			if current != nil {
				s.setState(artefact.Running, current, nil)
			}
			s.answer(request, reason)
			if current != nil {
				continue
			}
		}
		earlierFailures := failures
		current = s.revive(ctx, &failures, reason)
		wasRunning := current != nil && failures == earlierFailures+1
		if wasRunning && previous.isRemote() && isReset(reason) {
			previous.noteResetOfOpen(reason)
		}
	}
}

// endpointFor returns where the next plugin is. The request may be nil.
func (s *supervisor) endpointFor(request *renewal) endpoint {
	if request == nil || request.endpoint == nil {
		return s.endpoint
	}
	return request.endpoint
}

// answer ends a request. After a success, its endpoint is also used for later restarts.
func (s *supervisor) answer(request *renewal, err error) {
	if err == nil {
		s.endpoint = s.endpointFor(request)
	}
	request.result <- err
}

// revive restarts a plugin until it opens, and counts the failures. It returns nil if ctx ends first.
func (s *supervisor) revive(ctx context.Context, failures *int, reason error) (current *session) {
	for current == nil {
		*failures++
		var request *renewal
		select {
		case <-s.due(*failures, reason):
		case <-s.retry:
		case request = <-s.renew:
			*failures = 0
		case <-ctx.Done():
			return nil
		}
		current, reason = s.open(ctx, s.endpointFor(request))
		if reason != nil {
			s.setState(artefact.Restarting, nil, reason)
		} else {
			old := s.currentStatus().Sum
			wasReplaced := old != artefact.Sum{} && current.sum != old
			if request == nil && wasReplaced {
				s.log.Warn("The plugin's file was replaced, and the restart runs the new one; "+
					"reload the configuration to update its version and options",
					"old_sha256", old, "sha256", current.sum)
			}
			s.mu.Lock()
			s.status.Restarts++
			s.mu.Unlock()
			s.setState(artefact.Running, current, nil)
			s.log.Info("Plugin recovered", "pid", current.pid)
		}
		if request != nil {
			s.answer(request, reason)
		}
		pluginWorks := errors.As(reason, new(*RefusedError)) || errors.As(reason, new(changedError))
		if pluginWorks { // and may accept a later Open
			*failures = min(*failures, s.timing.starts-1)
		}
	}
	return current
}

// retryNow starts the next attempt to reopen the driver, if that is only waiting for its time.
func (s *supervisor) retryNow() {
	select {
	case s.retry <- struct{}{}:
	default:
	}
}

// due returns a channel that fires at the next restart.
func (s *supervisor) due(failures int, reason error) <-chan time.Time {
	if failures > s.timing.starts {
		s.log.Error("Plugin failed too often", "failures", failures, "error", reason, "next_start_in", stoppedRetry)
		s.setState(artefact.Stopped, nil, reason)
		return time.After(stoppedRetry)
	}
	wait := s.timing.wait(failures)
	s.log.Error("Plugin is down, restarting it", "error", reason, "in", wait.Round(time.Millisecond))
	return time.After(wait)
}

// watch waits until the session or ctx ends, and returns the reason. It also returns for a restart request.
func (s *supervisor) watch(ctx context.Context, current *session) (request *renewal, reason error) {
	checks := time.NewTicker(s.timing.check)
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
		case request := <-s.renew:
			return request, errRenewed
		case <-checks.C:
			if err := s.check(current.context(ctx), current); err != nil {
				return nil, err
			}
			current.served.Store(true)
		}
	}
}

// errRenewed is the reason for closing a healthy plugin.
var errRenewed = errors.New("the plugin is being replaced")

// exchange replaces a healthy plugin. The old one keeps running until the driver is open in the new one and, for a
// store, has the same state. Otherwise the driver is reopened in the old plugin, whose session is returned with the
// error.
func (s *supervisor) exchange(ctx context.Context, old *session, where endpoint) (*session, error) {
	closing, cancel := context.WithTimeout(ctx, s.timing.close)
	defer cancel()
	closed, err := s.finish(closing, old)
	if err != nil {
		s.log.Error("The plugin was not closed properly", "error", err)
		old.connection.close()
		return s.open(ctx, where)
	}
	next, err := s.open(ctx, where)
	if err == nil && s.opening.contract == proto.Storage {
		if err = unchanged(closed, next.opened); err != nil {
			_, _ = next.end(closing) // it is discarded in any case
		}
	}
	if err == nil {
		old.connection.close()
		return next, nil
	}
	reopening, cancel := context.WithTimeout(ctx, s.timing.start)
	defer cancel()
	again, failed := openSession(reopening, old.connection, s.opening)
	if failed != nil {
		old.connection.close()
		return nil, fmt.Errorf("%w; reopening the old plugin failed: %w", err, failed)
	}
	s.log.Error("Keeping the old plugin: the new one could not take over", "error", err)
	return again, err
}

// finish closes the driver of a session, without waiting out the timeout for a plugin that hangs.
func (s *supervisor) finish(ctx context.Context, current *session) (*pluginpb.Closed, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(exitGrace, func() {
		if err := s.check(context.WithoutCancel(ctx), current); err != nil {
			cancel(err)
		}
	}).Stop()
	return current.finish(ctx)
}

// restart replaces the session, and waits until the new one is open. After an error the old plugin continues.
func (s *supervisor) restart(ctx context.Context, where endpoint) error {
	result := make(chan error, 1)
	select {
	case s.renew <- &renewal{where, result}:
	case <-s.ended:
		return errClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// errHangs is the reason for killing an unresponsive plugin.
var errHangs = errors.New("plugin is not responding")

// check runs a health check. Behind a load balancer, any instance may answer unless ctx names the driver.
func (s *supervisor) check(ctx context.Context, current *session) error {
	if err := s.askHealth(ctx, current); status.Code(err) == codes.DeadlineExceeded {
		return errHangs
	}
	return nil // any other response counts; a lost connection is detected elsewhere
}

func (s *supervisor) askHealth(ctx context.Context, current *session) error {
	ctx, cancel := context.WithTimeout(ctx, s.timing.answer)
	defer cancel()
	_, err := grpc_health_v1.NewHealthClient(current.conn).Check(ctx, new(grpc_health_v1.HealthCheckRequest))
	return err
}

// responding returns the open session if its plugin passes a health check now, and otherwise why there is none.
func (s *supervisor) responding(ctx context.Context) (*session, error) {
	current := s.running()
	if current == nil {
		return nil, cmp.Or(s.currentStatus().Reason, errExited)
	}
	err := s.askHealth(current.context(context.WithoutCancel(ctx)), current)
	switch {
	case status.Code(err) == codes.DeadlineExceeded:
		current.drop(errHangs)
		<-current.over
		return nil, errHangs
	case current.lost(err):
		return nil, cmp.Or(s.currentStatus().Reason, errExited)
	}
	return current, nil
}

// session returns the open session, and waits for one while the plugin restarts.
func (s *supervisor) session(ctx context.Context) (*session, error) {
	for {
		s.mu.Lock()
		current := s.current
		changed := s.changed
		state := s.status.State
		reason := s.status.Reason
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

// close closes the driver and stops its plugin. It returns the driver's final message.
func (s *supervisor) close(ctx context.Context) (*pluginpb.Closed, error) {
	s.cancel()
	<-s.ended
	s.mu.Lock()
	current := s.current
	s.mu.Unlock()
	s.setState(artefact.Idle, nil, nil)
	defer s.forget()
	if current == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.timing.close, errNotClosed)
	defer cancel()
	defer current.connection.close()
	return s.finish(ctx, current)
}

// currentStatus returns the status of the plugin.
func (s *supervisor) currentStatus() artefact.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// call calls the driver. If the plugin exits meanwhile, it repeats the call once in the restarted plugin.
func call[T any](
	ctx context.Context, s *supervisor, made func(context.Context, *session) (T, error),
) (answer T, err error) {
	for range 2 {
		var current *session
		current, err = s.session(ctx)
		if err != nil {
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
		if status.Code(err) == codes.Canceled { // the supervisor has closed the lost connection, so this is no timeout
			err = cmp.Or(current.why(), errExited)
		}
	}
	return answer, s.opening.privacy.hide(callError(ctx, err))
}

// deadlinePassed reports whether the deadline of ctx has passed, even if its timer has not fired yet.
func deadlinePassed(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}

// endOf returns the cause of ctx, or nil while it lasts. A plugin can notice the deadline before the timer of ctx has
// fired, so a deadline that has passed counts.
func endOf(ctx context.Context) error {
	if deadlinePassed(ctx) {
		<-ctx.Done()
	}
	return context.Cause(ctx)
}

// callError returns the error of a call without gRPC's wrapping.
func callError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := endOf(ctx); cause != nil {
		return cause
	}
	if status.Code(err) == codes.Canceled { // the deadline expired in the plugin first
		return context.DeadlineExceeded
	}
	if s, ok := status.FromError(err); ok {
		return errors.New(s.Message())
	}
	return err
}
