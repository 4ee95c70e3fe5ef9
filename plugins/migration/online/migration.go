package online

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

const (
	// streamsAtOnce is how many streams of an account, and how many accounts, are worked on concurrently.
	streamsAtOnce = 128
	// bulkReadsAtOnce bounds the memory: a bulk read holds a few megabytes, or a few of its largest messages.
	bulkReadsAtOnce = 4
	// maxErrors is how many errors of concurrent work are reported.
	maxErrors = 10
)

// Options configure a migration.
type Options struct {
	Exclude       []string // names of streams that stay behind
	Ignore        []string // names of streams, consumers and transforms whose risk the operator accepts
	Replicas      int      // if positive, replaces that of every stream
	DropPlacement bool
	// Timeout is how long failing requests are repeated while nothing is copied.
	Timeout time.Duration
	// MaxPause is how long a cutover may keep both sides closed before it reopens the old one.
	MaxPause time.Duration
	// Report receives lines of progress, and Warn those about problems. Their calls do not overlap.
	Report, Warn func(line string)
}

// Migration moves some accounts. Call one of its methods at a time.
type Migration struct {
	options     Options
	accounts    []*account
	uncovered   []string // accounts with streams for which no user was given
	cuttingOver bool
	committed   bool // a copy is open, or may be
	bulkReads   *semaphore.Weighted

	knowsAllAccounts bool      // a user of the system account has listed those with streams
	newSystemUsers   []*client // the new side of each pair whose old side is such a user

	copied, compared counter

	outputMu sync.Mutex
	warnedAt map[string]time.Time
}

// counter counts messages.
type counter struct{ messages, bytes atomic.Uint64 }

func (c *counter) add(m *transfer.Message) {
	c.messages.Add(1)
	c.bytes.Add(uint64(m.Size()))
}

func (m *Migration) report(format string, args ...any) {
	m.outputMu.Lock()
	defer m.outputMu.Unlock()
	m.options.Report(fmt.Sprintf(format, args...))
}

// warn reports a problem, unless it has done so within the last minute.
func (m *Migration) warn(format string, args ...any) {
	m.outputMu.Lock()
	defer m.outputMu.Unlock()
	maps.DeleteFunc(m.warnedAt, func(_ string, at time.Time) bool { return time.Since(at) > time.Minute })
	line := fmt.Sprintf(format, args...)
	if _, known := m.warnedAt[line]; !known {
		m.warnedAt[line] = time.Now()
		m.options.Warn(line)
	}
}

// warnOfRetry reports the first of some joined errors. When a server fails, the others say the same.
func (m *Migration) warnOfRetry(err error) {
	first, _, _ := strings.Cut(err.Error(), "\n")
	m.warn("%s; trying again", first)
}

// retry repeats an attempt until it succeeds, fails for good, or has got nowhere for some time.
func (m *Migration) retry(ctx context.Context, timeout time.Duration, attempt func() error) error {
	backoff := wait.Backoff{First: 10 * time.Millisecond, Limit: 500 * time.Millisecond}
	var failingSince time.Time
	for best := m.progress(); ; {
		err := attempt()
		if now := m.progress(); failingSince.IsZero() || now > best {
			failingSince, best = time.Now(), now
		}
		if err == nil || isFinal(err) || time.Since(failingSince) >= timeout {
			return err
		}
		if !wait.Sleep(ctx, backoff.Next()) {
			return errors.Join(context.Cause(ctx), err)
		}
		if time.Since(failingSince) > 100*time.Millisecond {
			m.warnOfRetry(err)
		}
	}
}

// progress grows with the work on large streams, and hardly with that of following busy ones.
func (m *Migration) progress() uint64 { return (m.copied.bytes.Load() + m.compared.bytes.Load()) >> 30 }

// each calls do for all items concurrently, and joins the first errors.
func each[T any](items []T, do func(T) error) error {
	errs := make([]error, len(items))
	var group errgroup.Group
	group.SetLimit(streamsAtOnce)
	for i, item := range items {
		group.Go(func() error {
			errs[i] = do(item)
			return nil
		})
	}
	_ = group.Wait() // the results are in errs
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if i := slices.IndexFunc(errs, isFinal); i > 0 {
		errs[0], errs[i] = errs[i], errs[0]
	}
	if len(errs) > maxErrors {
		errs = append(errs[:maxErrors], fmt.Errorf("and %d more", len(errs)-maxErrors))
	}
	return errors.Join(errs...)
}

// eachAccount calls do for all accounts, and repeats it for each until it succeeds.
func (m *Migration) eachAccount(ctx context.Context, do func(*account, context.Context) error) error {
	return each(m.accounts, func(a *account) error {
		return m.retry(ctx, m.options.Timeout, func() error { return do(a, ctx) })
	})
}

// persist repeats work that concerns all accounts until it succeeds.
func (m *Migration) persist(ctx context.Context, do func(context.Context) error) error {
	return m.retry(ctx, m.options.Timeout, func() error { return do(ctx) })
}

// copies returns the copies of all accounts.
func (m *Migration) copies() (all []*streamCopy) {
	for _, a := range m.accounts {
		all = append(all, a.sorted()...)
	}
	return all
}

// account is the migration of one account.
type account struct {
	migration *Migration
	name      string // on the old side; empty if that does not tell it
	newName   string // on the new side; if that does not tell it, see identifyTarget
	from, to  *client
	canPause  bool
	domains   [2]string // of the old and the new side

	mu        sync.Mutex          // guards externals, writes to copies, and the reads of the progress report
	externals map[string]external // by follower and link
	copies    map[string]*streamCopy
	orphans   []string // names of copies whose originals may be gone
	listed    bool     // the new side has been searched for orphans

	probeMu        sync.Mutex // guards isFirstRelease
	isFirstRelease *bool      // of the old side; nil until it has been probed

	excluded map[string]*streamInfo // as of the last listing
	failing  atomic.Bool            // the last pass of sync has failed
}

// describe names a stream in a message.
func (a *account) describe(stream string) string {
	if len(a.migration.accounts) > 1 {
		return fmt.Sprintf("account %q, stream %q", a.name, stream)
	}
	return fmt.Sprintf("stream %q", stream)
}

// sorted returns the copies by name.
func (a *account) sorted() (all []*streamCopy) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(a.copies)) {
		all = append(all, a.copies[name])
	}
	return all
}

// eachCopy calls do for some copies, and names the stream in errors.
func eachCopy(copies []*streamCopy, do func(*streamCopy) error) error {
	return each(copies, func(c *streamCopy) error {
		if err := do(c); err != nil {
			return fmt.Errorf("%s: %w", c, err)
		}
		return nil
	})
}

// originals lists the streams of the old side that are to move.
func (a *account) originals(ctx context.Context) (*listing[*streamInfo], error) {
	l, err := a.from.streams(ctx)
	if err != nil {
		return nil, err
	}
	a.excluded = nil
	for _, name := range a.migration.options.Exclude {
		if s := l.found[name]; s != nil {
			put(&a.excluded, name, s)
		}
		delete(l.found, name)
		delete(l.absent, name)
	}
	return l, nil
}

// refresh lists the originals, and returns the copies of those that a server has answered for. An error may come with
// them.
func (a *account) refresh(ctx context.Context) (current []*streamCopy, err error) {
	l, err := a.originals(ctx)
	if err == nil && !a.listed {
		err = a.findOrphans(ctx, l)
	}
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	for name := range a.copies {
		if _, absent := l.absent[name]; !absent && l.found[name] == nil {
			delete(a.copies, name)
			a.orphans = append(a.orphans, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.found)) {
		if a.copies[name] == nil {
			a.copies[name] = &streamCopy{account: a, name: name}
		}
		a.copies[name].setOriginal(l.found[name])
		current = append(current, a.copies[name])
	}
	a.mu.Unlock()
	a.orphans = slices.DeleteFunc(a.orphans, func(name string) bool { return a.copies[name] != nil })
	if err := each(a.orphans, func(name string) error { return a.discardOrphan(ctx, name) }); err != nil {
		return current, err
	}
	a.orphans = nil
	return current, l.err(a.from.side, "streams")
}

// findOrphans notes the copies whose originals were deleted while no command was running.
func (a *account) findOrphans(ctx context.Context, originals *listing[*streamInfo]) error {
	copies, err := a.to.streams(ctx)
	if err != nil {
		return err
	}
	a.listed = true
	if len(originals.found) == 0 { // more likely a wrong --from
		return nil
	}
	for name, s := range copies.found {
		_, absent := originals.absent[name]
		excluded := slices.Contains(a.migration.options.Exclude, name)
		if s.config.Metadata[metakey.Origin] != "" && originals.found[name] == nil && !absent && !excluded {
			a.orphans = append(a.orphans, name)
		}
	}
	return nil
}
