package selector

import (
	"context"
	"fmt"
	"hash/maphash"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Selector applies a [Spec] for one consumer. It belongs to that consumer's goroutine.
type Selector struct {
	Spec   Spec
	Author Author
	// WithoutAcks is for a consumer that can neither terminate a message nor deliver it again. A rejection then counts
	// as a drop, and the consumer stops in front of a message that a limit or an outage has left unjudged.
	WithoutAcks bool

	env     *env.Stream
	filter  filterState
	key     keySource
	seed    maphash.Seed
	invalid error // why the spec cannot be used

	unusedTurn bool // a turn was granted before the current step, and has not begun

	*workspace                    // of the current call
	outcomes   map[uint64]Outcome // by sequence

	copies  map[string]*budget.Lease // by account; see leaseOf
	refusal error                    // why the last call has failed; see Refusal
}

// Outcome says what must happen to a selected message instead of its plain delivery.
type Outcome struct {
	// Parts are sent in its place. Only their headers and payloads count.
	Parts []transform.Message
	// Rejection is the reason for which the message must be terminated.
	Rejection string
	// Failed says that a transform gave no result. The message must not be sent, and awaits its redelivery.
	Failed bool
	// Detail narrows a failure.
	Detail withheld.Detail
	// TooCostly says that the failure is that of the filter, which has exceeded its cost limit.
	TooCostly bool
}

// New returns the selector for a spec. It compiles nothing yet. If [Selector.Check] fails, the selector lets nothing be
// delivered. The caller closes it.
func New(e *env.Stream, spec Spec, author Author) *Selector {
	s := &Selector{
		Spec: spec, Author: author, env: e, seed: maphash.MakeSeed(),
		outcomes: make(map[uint64]Outcome), copies: make(map[string]*budget.Lease),
	}
	if spec.Filter != "" {
		s.filter.account = e.Budget()
	}
	if spec.OrderBy != "" {
		var err error
		s.key, err = parseKeySource(spec.OrderBy)
		if err != nil {
			s.invalid = fmt.Errorf("%s: %w", metakey.OrderBy, err)
		}
	}
	return s
}

// Check returns an error if the selector cannot work now.
func (s *Selector) Check() error {
	if s.invalid != nil {
		return s.invalid
	}
	if s.Spec.Transform != "" {
		_, release, err := s.stage()
		if err != nil {
			return err
		}
		release()
	}
	return s.checkAuthor()
}

// Keyed implements [engine.Selector].
func (s *Selector) Keyed() bool { return s.Spec.OrderBy != "" }

// readsContent reports whether the selector looks at more than the subject.
func (s *Selector) readsContent() bool {
	return s.Spec.Filter != "" || s.Spec.Transform != "" || s.key.header != ""
}

// Select implements [engine.Selector].
func (s *Selector) Select(ctx context.Context, records []storage.Record, verdicts []engine.Verdict) (int, error) {
	s.Forget()
	defer s.dropViews()
	if err := s.load(ctx, records, s.readsContent()); err != nil {
		return 0, err
	}
	n, err := s.applyFilter(records, verdicts)
	if err != nil {
		return 0, err
	}
	s.setKeys(verdicts[:n])
	if s.Spec.Filter == "" && s.Spec.Transform == "" {
		return n, nil
	}
	s.views = s.views[:n]
	if s.Spec.Transform != "" {
		if err := s.reshape(ctx); err != nil {
			return 0, err
		}
	}
	for i := range s.views {
		switch v := &s.views[i]; {
		case s.WithoutAcks && (v.tooCostly || v.obstacle != pipeline.NoObstacle):
			return i, s.stopAt(i, records[i].Seq)
		case v.failed:
			detail := withheld.DetailOf(v.obstacle)
			s.outcomes[records[i].Seq] = Outcome{Failed: true, Detail: detail, TooCostly: v.tooCostly}
		case v.rejection != "" && !s.WithoutAcks:
			s.outcomes[records[i].Seq] = Outcome{Rejection: v.rejection}
		case len(v.parts) == 0 || v.rejection != "":
			verdicts[i].Skip = true
		case v.changed && s.Spec.Transform != "":
			s.outcomes[records[i].Seq] = Outcome{Parts: v.parts}
		}
	}
	return len(s.views), nil
}

// stopAt returns the error of a Select that ends in front of view i. There is none if earlier views can be delivered.
func (s *Selector) stopAt(i int, seq uint64) error {
	switch {
	case i > 0:
		return nil
	case s.views[i].tooCostly:
		s.refusal = TooCostly(seq)
	default:
		s.refusal = fmt.Errorf("message %d waits for a transform that is down or over a limit", seq)
	}
	return s.refusal
}

// SetKeys implements [engine.Selector].
func (s *Selector) SetKeys(ctx context.Context, records []storage.Record, verdicts []engine.Verdict) error {
	for done := 0; done < len(records); {
		n, err := s.setFirstKeys(ctx, records[done:], verdicts[done:])
		if err != nil {
			return err
		}
		done += n
	}
	return nil
}

// setFirstKeys sets the keys of the first n records, which are at least one.
func (s *Selector) setFirstKeys(ctx context.Context, records []storage.Record, to []engine.Verdict) (n int, err error) {
	defer s.Forget()
	defer s.dropViews()
	err = s.load(ctx, records, s.key.header != "")
	if err != nil {
		return 0, err
	}
	s.setKeys(to[:len(s.views)])
	return len(s.views), nil
}

// Refusal returns an error if the last call has failed because the budget has no memory for the outputs of transforms,
// or because a consumer without acknowledgements has to stop in front of a message.
func (s *Selector) Refusal() error { return s.refusal }

// Outcome returns what the last Select has decided about a message, or false if that is delivered as it is stored.
func (s *Selector) Outcome(seq uint64) (Outcome, bool) {
	o, ok := s.outcomes[seq]
	return o, ok
}

// Forget releases the outcomes.
func (s *Selector) Forget() {
	clear(s.outcomes)
	for _, lease := range s.copies {
		lease.Release()
	}
}

// setKeys gives the verdicts their keys. Hashes bound the memory per key, and two keys that collide are only ordered
// more strictly than needed.
func (s *Selector) setKeys(verdicts []engine.Verdict) {
	if !s.Keyed() {
		return
	}
	for i := range verdicts {
		m := &s.inputs[i]
		if parts := s.views[i].parts; s.key.header != "" && len(parts) > 0 {
			m = &parts[0]
		}
		if key := s.key.keyOf(m); len(key) > 0 {
			verdicts[i].Key = maphash.Bytes(s.seed, key) | 1
		}
	}
}

// KeyName returns the key of a message for the consumer's info. The reader of that is unknown, so a header is left out
// if any transform may mask it for anyone. Stored subjects are no secret: the stream's info lists them.
func (s *Selector) KeyName(r *storage.Record) string {
	if s.key.header != "" && s.env.Broker.MayWithhold() {
		return ""
	}
	return string(s.key.keyOf(&transform.Message{Subject: r.Subject, Header: r.Header}))
}
