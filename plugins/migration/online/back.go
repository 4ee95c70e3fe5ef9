package online

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// Back copies accounts from Trellis to nats-server. Call Plan, and then Run if the plan has no problems.
type Back struct {
	migration *Migration
	streams   []*backStream // of all accounts
	isDryRun  bool
	limits    map[*account]targetLimits // on nats-server, as the plan has read them
	examined  counter                   // the messages that the plan has read; see examineMessages
	slowTurn  *semaphore.Weighted       // lets one stream at a time use a slow side; see inBulk

	mu      sync.Mutex
	ignored map[string]bool // the arguments of --ignore that have accepted something; guarded by mu
}

// NewBack is [New] for the way back: each pair leads from Trellis to nats-server.
func NewBack(ctx context.Context, pairs []Pair, o Options) (*Back, error) {
	m, err := newMigration(ctx, pairs, o, "Trellis", "nats-server")
	if err != nil {
		return nil, err
	}
	if len(m.accounts) == 0 {
		return nil, errors.New("a user of the system account cannot read streams: add --from and --to with a user " +
			"of each account that has some")
	}
	return &Back{migration: m, slowTurn: semaphore.NewWeighted(1), ignored: make(map[string]bool)}, nil
}

// backStream is one stream on its way back.
type backStream struct {
	back    *Back
	account *account
	name    string

	// What the plan has found.
	original    view              // on Trellis
	config      *api.StreamConfig // that the copy has once it is open
	standing    standing          // of the stream on nats-server
	upstreams   []*backStream     // the streams that it may copy from
	sources     sourcePositions
	transforms  map[string]bool    // the names of those that concern it; nil until Trellis has reported them
	features    *transfer.Features // of its server; nil if that does not report them
	firstNeeded uint64             // if not 0, nats-server may remove the messages below it; see examineGivenUp
	disarmsTTLs bool               // see examineMessages
	findings

	written    *transfer.Checksum // of the messages that this command has restored; nil if it has not
	restoredAt time.Time          // zero if it has not
}

func (s *backStream) String() string { return s.account.describe(s.name) }

// Run copies the planned streams, verifies the copies, and opens them.
func (b *Back) Run(ctx context.Context) error {
	m := b.migration
	stop := m.reportRegularly(ctx, b.describeProgress)
	err := b.copyAll(ctx)
	if err == nil {
		err = b.each(b.streams, func(s *backStream) error { return s.verify(ctx) })
	}
	if err == nil {
		err = b.inStages(func(s *backStream) error { return s.verifyReplicas(ctx) })
	}
	stop()
	if err == nil { // a stream may have changed while a later one was verified
		err = b.confirm(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w\nKeep the applications away from nats-server. Trellis is unchanged, and the same "+
			"command continues the work", err)
	}
	err = b.inStages(func(s *backStream) error { return s.open(ctx) })
	if err == nil {
		err = b.confirm(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w\nKeep the applications away from nats-server, although some streams are open there. "+
			"Trellis is unchanged. Run the same command again", err)
	}
	b.reportResult()
	return nil
}

// each calls do for some streams, and names the stream in errors.
func (b *Back) each(streams []*backStream, do func(*backStream) error) error {
	return each(streams, func(s *backStream) error {
		if err := do(s); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
		return nil
	})
}

// inStages calls do for all streams, upstreams first.
func (b *Back) inStages(do func(*backStream) error) error {
	for _, stage := range b.stages() {
		if err := b.each(stage, do); err != nil {
			return err
		}
	}
	return nil
}

// persist repeats an attempt until it succeeds.
func (s *backStream) persist(ctx context.Context, attempt func(context.Context) error) error {
	return s.back.migration.persist(ctx, attempt)
}

// inBulk runs work that reads or writes a whole stream, when it is its turn.
func (s *backStream) inBulk(ctx context.Context, work func() error) error {
	turns := s.back.migration.bulkReads
	if err := turns.Acquire(ctx, 1); err != nil {
		return context.Cause(ctx)
	}
	defer turns.Release(1)
	if !s.account.from.isSlow() && !s.account.to.isSlow() {
		return work()
	}
	if err := s.back.slowTurn.Acquire(ctx, 1); err != nil {
		return context.Cause(ctx)
	}
	defer s.back.slowTurn.Release(1)
	s.back.migration.warn("a server or the network is slow: continuing with one stream at a time")
	return work()
}

// copyAll restores the streams that nats-server lacks.
func (b *Back) copyAll(ctx context.Context) error {
	for _, stage := range slices.Backward(b.stages()) { // a copy must not follow an upstream that is being replaced
		err := b.each(stage, func(s *backStream) error {
			if s.standing != obsolete {
				return nil
			}
			b.migration.report("%s: copying it anew", s)
			return s.persist(ctx, s.discard)
		})
		if err != nil {
			return err
		}
	}
	return b.inStages(func(s *backStream) error {
		if !s.needsCopy() {
			return nil
		}
		err := s.persist(ctx, func(ctx context.Context) error {
			return s.inBulk(ctx, func() error { return s.copy(ctx) })
		})
		if err != nil {
			return err
		}
		return s.finishCopy(ctx)
	})
}

func (s *backStream) needsCopy() bool { return s.standing == absent || s.standing == obsolete }

// stages groups the streams so that each comes after its upstreams. A circle is cut at any point.
func (b *Back) stages() (stages [][]*backStream) {
	levels := make(map[*backStream]int)
	var levelOf func(*backStream) int
	levelOf = func(s *backStream) int {
		if _, visited := levels[s]; !visited {
			levels[s] = 0
			for _, upstream := range s.upstreams {
				levels[s] = max(levels[s], levelOf(upstream)+1)
			}
		}
		return levels[s]
	}
	for _, s := range b.streams {
		level := levelOf(s)
		for len(stages) <= level {
			stages = append(stages, nil)
		}
		stages[level] = append(stages[level], s)
	}
	return stages
}

// confirm checks, without reading messages, that Trellis is as it was planned and that nats-server agrees with it.
func (b *Back) confirm(ctx context.Context) error {
	return errors.Join(
		b.migration.eachAccount(ctx, b.checkNoNewStreams),
		b.each(b.streams, func(s *backStream) error { return s.confirm(ctx) }),
	)
}

func (b *Back) checkNoNewStreams(a *account, ctx context.Context) error {
	now, err := a.originals(ctx)
	if err != nil {
		return err
	}
	for name := range now.found {
		if b.find(a, name) == nil {
			return finalf("%s: it was created on Trellis meanwhile: stop all applications", a.describe(name))
		}
	}
	return now.err(a.from.side, "streams")
}

// find returns a stream that moves, or nil.
func (b *Back) find(a *account, name string) *backStream {
	i := slices.IndexFunc(b.streams, func(s *backStream) bool { return s.account == a && s.name == name })
	if i < 0 {
		return nil
	}
	return b.streams[i]
}

func (b *Back) describeProgress() string {
	m := b.migration
	return fmt.Sprintf("copied %d messages (%s), verified %d (%s)",
		m.copied.messages.Load(), bytesize.Format(m.copied.bytes.Load()),
		m.compared.messages.Load(), bytesize.Format(m.compared.bytes.Load()))
}

func (b *Back) reportResult() {
	var consumers int
	var messages, bytes uint64
	for _, s := range b.streams {
		consumers += len(s.original.consumers)
		messages += s.original.stream.State.Messages
		bytes += s.original.stream.State.Bytes
	}
	m := b.migration
	m.report("Verified messages, sequences and consumers. Streams: %d, consumers: %d, messages: %d (%s).",
		len(b.streams), consumers, messages, bytesize.Format(bytes))
	m.report("%s", b.coverage())
	m.report("The streams are open on nats-server. Stop Trellis, and point the clients at nats-server.")
}
