package transforms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// stage is a transformer at one hook of the pipeline. It validates the transformer's results against its description
// and the subjects that it may emit.
type stage struct {
	*generation
	config *config.Transform
	stats  *stats
	// maxSubject is the longest subject or reply that the transformer may produce, in bytes.
	maxSubject int
	accounts   accountRules
	timeout    time.Duration // limit for one call of the driver; see evaluateInPortions
	markers    bool          // it gets only markers; see ForMarkers
	// traceSpace is nil unless its messages are only traced; see ForTraces.
	traceSpace *scratch.Space
	// forConsumer is set if it runs for the consumers that name it.
	forConsumer bool
	renames     pipeline.Renames
	// checksRenames is set if results are compared with renames.
	checksRenames bool
	// hidden has the parts that only the host reads, for checkBypass, the quarantine and the mark of requests.
	hidden transform.Parts

	neighbours neighbours // of a tenant's transform
	// laterMasks is set for a script in whose code no rename shows, and lists the masks that a rename could skip.
	laterMasks func() []*planned

	// These are set by meter.
	payer       string
	budget      *budget.Account
	callTimeout time.Duration // of a call without its wait for the budget; 0 for none
}

var _ transform.Transformer = (*stage)(nil)

// defaultTimeout limits one call to a driver that declares transform.Waits.
const defaultTimeout = 2 * time.Second

// stages returns one stage of the generation for each hook that p configures.
func (g *generation) stages(p *planned, plan *Plan) []passage.Stage {
	timeout := p.Timeout
	if timeout == 0 && p.description.Capabilities&transform.Waits != 0 {
		timeout = defaultTimeout
	}
	var limit time.Duration
	if timeout > 0 {
		limit = batchTimeout(timeout)
	}
	mayWait := g.preload(p, plan)
	if mayWait && limit == 0 {
		limit = loadingTimeout
	}
	counters := g.host.owner.stats.of(p.Name)
	if g.host.shadow {
		counters = new(stats)
	}
	var stages []passage.Stage
	for _, name := range p.On {
		hook, inPipeline := transform.HookNamed(name)
		if !inPipeline { // config.ConsumerHook
			continue
		}
		s := &stage{
			generation: g, config: p.Transform, stats: counters,
			maxSubject: plan.maxSubject, accounts: plan.accounts, timeout: timeout,
		}
		if hook == transform.OnPublish {
			s.renames = s.findRenames()
			s.checksRenames = s.needsRenameCheck()
		}
		s.hidden = transform.Subject &^ p.description.Reads
		if p.mayAsk() {
			s.hidden |= transform.Header &^ p.description.Reads
		}
		stages = append(stages, passage.Stage{
			Name: p.Name, Hook: hook, Transformer: s,
			Reads: p.description.Reads | s.hidden, Dependence: p.description.Dependence,
			Concerns: messageFilter(p, hook, plan.accounts), Timeout: limit, Failure: p.failureVerdict(),
			AcksDrops: p.OnDrop == config.AckOnDrop,
		})
		s.watchForRenames(p, plan, hook)
		g.host.owner.copyRejects(p, plan, &stages[len(stages)-1])
		s.confine(p, plan, &stages[len(stages)-1])
	}
	return stages
}

var onErrorVerdicts = map[config.OnError]transform.Verdict{
	config.PassOnError:   transform.Unchanged,
	config.DropOnError:   transform.Dropped,
	config.RejectOnError: transform.Rejected,
}

// messageFilter returns the predicate that selects the messages for a transform.
func messageFilter(
	p *planned, hook transform.Hooks, rules accountRules,
) func(string, auth.ConnectionType, []byte) bool {
	t := p.Transform
	// A leaf node can already send past such a transform on "$JS.>", so it gains no way to other subscribers.
	skipsJetStream := hook == transform.OnPublish && slices.Contains(t.Except, "$JS.>")
	return func(account string, connection auth.ConnectionType, name []byte) bool {
		if !coversAccount(t, rules, account) || len(t.Kinds) > 0 && !slices.Contains(t.Kinds, string(connection)) {
			return false
		}
		if skipsJetStream && isJetStreamResponse(connection, name) && skipsProtocol(t.Subjects, name) {
			return false
		}
		return matchesAny(t.Subjects, name) && !matchesAny(t.Except, name) && !p.skipsChunk(name)
	}
}

// isJetStreamResponse reports whether a message from a leaf node connection answers a request of a mirror, a source,
// a forward or a dead letter. The responses of the server's own streams pass no publish transform either.
func isJetStreamResponse(connection auth.ConnectionType, name []byte) bool {
	return (connection == auth.Leafnode || connection == auth.LeafnodeWS) && reserved.StreamInbox.Covers(name)
}

func matchesAny(patterns []string, name []byte) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return subject.Matches(pattern, name) })
}

// Transform gets the results for real messages, and counts them.
func (s *stage) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	held := s.TryHold()
	if !held { // a message from another server can still arrive while this one shuts down
		return transform.ErrUnavailable
	}
	defer s.Release()
	if s.onlyTraces() {
		return s.evaluateMetered(scratch.With(ctx, s.traceSpace), batch, answer)
	}
	err := s.evaluateMetered(ctx, batch, answer)
	s.recordResults(batch, answer)
	return err
}

// recordResults counts and samples the results for real messages.
func (s *stage) recordResults(batch *transform.Batch, answer *transform.Answer) {
	s.countVerdicts(batch, answer, pipeline.Handled(answer, len(batch.Messages)))
	if s.checksRenames && !s.markers {
		s.checkRenames(batch, answer)
	}
	if s.history.due.Load() && !s.markers {
		s.history.record(batch, answer)
	}
}

// evaluate calls the transformer. If the call fails, it isolates the messages that cause the failure, so that the
// others get results. A shadow run calls it too, so it must not affect anything but the stage's stats.
func (s *stage) evaluate(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	if s.markers {
		return s.evaluateMarkers(ctx, batch, answer)
	}
	if s.timeout > 0 && !pipeline.SharesTimeout(ctx) {
		return s.evaluateInPortions(ctx, batch, answer)
	}
	began := s.beginCall()
	return s.finishCall(ctx, batch, answer, began, s.callAndCheck(ctx, batch, answer))
}

// finishCall isolates the cause of a call's error, if it has one, and counts the call.
func (s *stage) finishCall(
	ctx context.Context, batch *transform.Batch, answer *transform.Answer, began time.Time, err error,
) error {
	if err != nil {
		s.stats.failures.Add(1)
		err = s.isolate(ctx, batch, answer, err)
	}
	s.endCall(began, pipeline.Handled(answer, len(batch.Messages)))
	return err
}

// callAndCheck calls the transformer, and voids its invalid results. A panic becomes an error.
func (s *stage) callAndCheck(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	return s.check(batch, answer, s.call(ctx, batch, answer))
}

// check voids the invalid results of a call that has returned err.
func (s *stage) check(batch *transform.Batch, answer *transform.Answer, err error) error {
	fault := s.description.Check(answer, len(batch.Messages))
	if errors.Is(fault, transform.ErrExpansion) {
		fault = expansionError{declared: s.description.Most()}
	}
	if err == nil && fault != nil {
		err = fmt.Errorf("%w: %w", errInvalidResult, fault)
	}
	if err != nil {
		s.quarantineSkipped(batch, answer, err)
	}
	return cmp.Or(err, s.checkOutput(batch, answer))
}

func (s *stage) call(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	if _, appliesTimeout := s.transformer.(restartable); s.timeout > 0 && !appliesTimeout {
		return s.callWithTimeout(ctx, batch, answer)
	}
	return s.callDriver(ctx, batch, answer)
}

func (s *stage) callDriver(ctx context.Context, batch *transform.Batch, answer *transform.Answer) (err error) {
	defer func() {
		if r := recover(); r != nil {
			panics.Count()
			err = tenure.Caught(r)
		}
	}()
	ctx, batch = s.scope(ctx, batch)
	if s.mayAsk() {
		ctx = hostservice.WithMark(ctx, batch.Messages)
	}
	if s.hidden != 0 {
		batch = borrowNarrowed(batch, ^s.hidden)
		defer returnNarrowed(batch)
	}
	if t, ok := s.transformer.(restartable); ok {
		began := time.Now()
		err = t.TransformWithin(ctx, s.timeout, batch, answer)
		s.pace.record(batch, time.Since(began), err)
		return err
	}
	return s.transformer.Transform(ctx, batch, answer)
}

// IsEquivalent reports whether other is a stage of the same transform with the same options.
func (s *stage) IsEquivalent(other transform.Transformer) bool {
	if r, ok := other.(*recorder); ok {
		other = stageOf(&r.inner)
	}
	o, ok := other.(*stage)
	return ok && s.generation == o.generation && s.maxSubject == o.maxSubject && s.accounts.equal(o.accounts) &&
		(s.config == o.config || option.Same(s.config, o.config))
}

// Audience says for which clients of an account the transform runs.
func (s *stage) Audience(account string) pipeline.Audience {
	covered := coversAccount(s.config, s.accounts, account)
	return pipeline.Audience{Covered: covered, Kinds: s.config.Kinds, Reads: s.description.Reads}
}

// EditsHeaders reports whether the driver removes only the fields that its settings name.
func (s *stage) EditsHeaders() bool { return s.Driver == "rule" }

// Close does nothing, because the generation closes the transformer.
func (*stage) Close(context.Context) error { return nil }
