package transforms

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// stage is a transformer at its place: what it answers is held against its description
// and against what it may emit there.
type stage struct {
	*generation
	config *config.Transform
	ledger *ledger
	// maxSubject is the longest subject or reply that the transformer may produce, in bytes.
	maxSubject int
	system     string        // the name of the system account
	timeout    time.Duration // of one call
}

var _ transform.Transformer = (*stage)(nil)

// defaultTimeout is how long a call may take of a driver that waits.
const defaultTimeout = 2 * time.Second

// placed is the generation at the places that p gives it, a stage for each hook.
func (g *generation) placed(p *planned, plan *Plan) []passage.Stage {
	timeout := p.Timeout
	if timeout == 0 && p.description.Capabilities&transform.Waits != 0 {
		timeout = defaultTimeout
	}
	limit := timeout
	if _, ok := g.transformer.(restartable); ok {
		limit = recoveryTimeout(timeout)
	}
	var stages []passage.Stage
	for _, name := range p.On {
		hook, _ := transform.HookNamed(name)
		s := &stage{g, p.Transform, g.seat.owner.ledgers.of(p.Name), plan.maxSubject, plan.system, timeout}
		stages = append(stages, passage.Stage{
			Name: p.Name, Hook: hook, Transformer: s,
			Reads: p.description.Reads, Dependence: p.description.Dependence,
			Concerns: concerns(p.Transform, plan.system), Timeout: limit, Failure: failures[p.OnError],
		})
	}
	return stages
}

var failures = map[config.OnError]transform.Verdict{
	config.PassOnError: transform.Unchanged, config.DropOnError: transform.Dropped, config.RejectOnError: transform.Rejected,
}

// concerns reports which messages a transform is shown.
func concerns(t *config.Transform, system string) func(string, auth.ConnectionType, []byte) bool {
	return func(account string, connection auth.ConnectionType, name []byte) bool {
		if !coversAccount(t, system, account) || len(t.Kinds) > 0 && !slices.Contains(t.Kinds, string(connection)) {
			return false
		}
		return matchesAny(t.Subjects, name) && !matchesAny(t.Except, name)
	}
}

func coversAccount(t *config.Transform, system, account string) bool {
	if len(t.Accounts) == 0 {
		return account != system
	}
	return slices.Contains(t.Accounts, account)
}

func matchesAny(patterns []string, name []byte) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return subject.Matches(pattern, name) })
}

// Transform asks the transformer. Messages that make it fail are told from the others,
// which are answered.
func (s *stage) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	s.Hold()
	defer s.Release()
	n := len(batch.Messages)
	began := s.ledger.enter(n)
	err := s.ask(ctx, batch, answer)
	s.ledger.leave(began, n)
	if err == nil {
		return nil
	}
	s.ledger.failures.Add(1)
	return s.isolate(ctx, batch, answer, err)
}

// ask asks the transformer, and voids what it may not answer. A panic is an error.
func (s *stage) ask(ctx context.Context, batch *transform.Batch, answer *transform.Answer) (err error) {
	err = s.call(ctx, batch, answer)
	fault := s.description.Check(answer, len(batch.Messages))
	if err == nil && fault != nil {
		err = fmt.Errorf("%w: %w", errInvalidResult, fault)
	}
	if err != nil {
		s.quarantineSkipped(batch, answer, err)
	}
	return cmp.Or(err, s.checkOutput(batch, answer))
}

func (s *stage) call(ctx context.Context, batch *transform.Batch, answer *transform.Answer) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = tenure.Caught(r)
		}
	}()
	if t, ok := s.transformer.(restartable); ok {
		return t.TransformWithin(ctx, s.timeout, batch, answer)
	}
	return s.transformer.Transform(ctx, batch, answer)
}

// Close is the owner's to do.
func (*stage) Close(context.Context) error { return nil }
