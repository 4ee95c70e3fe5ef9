package online

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// syncInterval is the least pause between two passes of sync.
	syncInterval = 500 * time.Millisecond
	// Progress is reported this often while it changes, and at least once in idleReport.
	reportInterval = time.Second
	idleReport     = time.Minute
	// takeOverSubject is where, on the new side, a cutover asks a running sync to stop. Both are correct without it,
	// but would keep undoing each other's verification.
	takeOverSubject = "_INBOX.trellis-migrate.cutover"
)

var errCutoverBegun = finalError{errors.New("a cutover has closed the old side: " +
	"`trellis migrate cutover` finishes it, and `trellis migrate rollback` undoes it")}

// catchUp brings all copies up to one listing of their originals.
func (a *account) catchUp(ctx context.Context) error {
	current, err := a.refresh(ctx)
	closed := func(c *streamCopy) bool { return c.original.closure != nil }
	if !a.migration.cuttingOver && slices.ContainsFunc(current, closed) {
		return errCutoverBegun
	}
	return errors.Join(err, eachCopy(current, func(c *streamCopy) error {
		_, err := c.follow(ctx)
		return err
	}))
}

// SyncOnce copies what the old side has now.
func (m *Migration) SyncOnce(ctx context.Context) error {
	stop := m.reportProgress(ctx)
	defer stop()
	return m.eachAccount(ctx, (*account).catchUp)
}

// Sync copies until ctx ends or a cutover takes over. It reports failures and keeps trying.
func (m *Migration) Sync(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var requests []*nats.Subscription
	for _, a := range m.accounts {
		if sub, err := a.to.conn.SubscribeSync(takeOverSubject); err == nil {
			requests = append(requests, sub)
		}
	}
	var takeOvers sync.WaitGroup
	stopped := make(chan struct{})
	for i, sub := range requests {
		takeOvers.Go(func() {
			if request, err := sub.NextMsgWithContext(ctx); err == nil {
				cancel(errCutoverBegun)
				<-stopped
				_ = errors.Join(request.Respond(nil), m.accounts[i].to.conn.Flush()) // the cutover goes on without it
			}
		})
	}
	stop := m.reportProgress(ctx)
	var accounts sync.WaitGroup
	for _, a := range m.accounts {
		accounts.Go(func() { cancel(a.sync(ctx)) })
	}
	accounts.Wait()
	stop()
	close(stopped)
	takeOvers.Wait()
	switch err := context.Cause(ctx); {
	case err == errCutoverBegun:
		m.report("A cutover has taken over.")
	case !errors.Is(err, context.Canceled):
		return err
	}
	return nil
}

func (a *account) sync(ctx context.Context) error {
	for first := true; ; first = false {
		began := time.Now()
		err := a.catchUp(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errCutoverBegun) && !first:
			return errCutoverBegun
		case errors.Is(err, errCutoverBegun), errors.Is(err, errDenied), errors.Is(err, nats.ErrConnectionClosed):
			return fmt.Errorf("cannot sync: %w", err)
		case err != nil:
			a.migration.warnOfRetry(err)
		}
		a.failing.Store(err != nil)
		if !wait.Sleep(ctx, max(syncInterval, min(time.Since(began), 10*syncInterval))) {
			return nil
		}
	}
}

// stopSync asks a sync of the same accounts to stop, and waits until it has.
func (m *Migration) stopSync(ctx context.Context) {
	_ = each(m.accounts, func(a *account) error { // usually there is none
		_, err := a.to.request(ctx, nats.NewMsg(takeOverSubject), 2*gatherTime)
		return err
	})
}

// reportProgress reports regularly until stop is called, and once more then.
func (m *Migration) reportProgress(ctx context.Context) (stop func()) {
	return m.reportRegularly(ctx, m.describeProgress)
}

func (m *Migration) reportRegularly(ctx context.Context, describe func() string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		var previous string
		var reportedAt time.Time
		for running := true; running; {
			running = wait.Sleep(ctx, reportInterval)
			if line := describe(); line != previous || time.Since(reportedAt) > idleReport {
				m.report("%s", line)
				previous, reportedAt = line, time.Now()
			}
		}
	})
	return func() {
		cancel()
		reporter.Wait()
	}
}

func (m *Migration) describeProgress() string {
	var lag uint64
	var streams, behind int
	var failing bool
	for _, a := range m.accounts {
		failing = failing || a.failing.Load()
		for _, c := range a.sorted() {
			streams++
			if n := c.lag.Load(); n > 0 {
				lag += n
				behind++
			}
		}
	}
	line := fmt.Sprintf("copied %d messages (%s)", m.copied.messages.Load(), bytesize.Format(m.copied.bytes.Load()))
	if n := m.compared.messages.Load(); n > 0 {
		line += fmt.Sprintf(", verified %d earlier ones (%s)", n, bytesize.Format(m.compared.bytes.Load()))
	}
	line += fmt.Sprintf("; lag %d messages, %d of %d streams behind", lag, behind, streams)
	if failing {
		line += "; the last pass has failed"
	}
	return line
}
