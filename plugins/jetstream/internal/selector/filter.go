package selector

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// maxCostPerTurn is the cost of evaluations, about 10 ms, after which Select leaves the other messages for later.
	maxCostPerTurn = 300_000
	// maxCostWithoutTurn is how much Select may evaluate without a turn, about 0.2 ms.
	maxCostWithoutTurn = 6000
)

// ErrWaiting means that the filter waits for its account's turn. The function given to [Selector.Start] says when to
// try again.
var ErrWaiting = errors.New("the filter waits for its account's share of the CPU")

// filterState is a selector's filter with its part of the account's budget.
type filterState struct {
	account *budget.Account
	turn    *budget.Turn
	lease   *budget.Lease
	program *expression.Program // nil until it has been compiled and its memory reserved
	// unfunded is why the budget has no memory for a stored filter. It is then compiled anew for each turn.
	unfunded error
	closed   bool

	// tooCostly has the messages on which the filter has exceeded its cost limit, so that their retries cost nothing.
	tooCostly     map[uint64]bool
	lastTooCostly uint64
}

// TooCostly returns the error for a message on which the filter exceeds its cost limit.
func TooCostly(seq uint64) error {
	return fmt.Errorf("%s exceeds its cost limit on message %d: simplify the filter, or delete the message",
		metakey.Filter, seq)
}

// LastTooCostly returns the latest message on which the filter has exceeded its cost limit, or 0.
func (s *Selector) LastTooCostly() uint64 { return s.filter.lastTooCostly }

// noteTooCostly remembers such a message, and logs the first.
func (s *Selector) noteTooCostly(seq uint64) {
	f := &s.filter
	if f.tooCostly == nil {
		s.env.Log.Warn("A consumer cannot deliver a message", "error", TooCostly(seq))
	}
	if f.tooCostly == nil || len(f.tooCostly) == engine.MaxHeld {
		f.tooCostly = make(map[uint64]bool)
	}
	f.tooCostly[seq] = true
	f.lastTooCostly = seq
}

// Admit compiles the filter of a new configuration. It fails if the account's budget has no room for that.
func (s *Selector) Admit() error {
	if !s.needsCompiling() {
		return nil
	}
	f := &s.filter
	lease := budget.Payer{Account: f.account}.NewLease()
	err := f.account.Run(func() (err error) {
		f.program, err = expression.CompileConditionWithin(s.Spec.Filter, lease)
		return err
	})
	if err == nil {
		f.lease = lease
		return nil
	}
	lease.Release()
	err = fmt.Errorf("%s: %w", metakey.Filter, err)
	if budget.IsRefusal(err) {
		return err
	}
	s.invalid = err
	return nil
}

// Start prepares the selector for a consumer. It takes over the compiled filter from the first of the donors that has
// the same. Those may be nil.
func (s *Selector) Start(wake func(), donors ...*Selector) {
	f := &s.filter
	f.turn = f.account.NewTurn(wake)
	for _, donor := range donors {
		if f.program == nil && donor != nil && donor.filter.program != nil && donor.Spec.Filter == s.Spec.Filter {
			f.program, f.lease = donor.filter.program, donor.filter.lease
			donor.filter.program, donor.filter.lease = nil, nil
		}
	}
}

// Close returns the selector's part of the budget. s may be nil.
func (s *Selector) Close() {
	if s == nil {
		return
	}
	if s.filter.turn != nil {
		s.filter.turn.End()
	}
	s.filter.lease.Release()
	s.filter.program = nil
	s.filter.closed = true
}

// BeginStep precedes each step of the consumer. It compiles a stored filter.
func (s *Selector) BeginStep() {
	turn := s.filter.turn
	if s.needsCompiling() && s.filter.unfunded == nil && turn.Begin() {
		s.compileStored()
		turn.End()
	}
	_, s.unusedTurn = turn.State()
}

// EndFetch passes on a turn that the step has not used.
func (s *Selector) EndFetch() {
	if s.unusedTurn {
		s.unusedTurn = false
		s.filter.turn.End()
	}
}

// Waiting reports whether Select would fail with [ErrWaiting].
func (s *Selector) Waiting() bool {
	waiting, _ := s.filter.turn.State()
	return waiting
}

// Unfunded returns why the filter is slow because it cannot stay compiled, or nil.
func (s *Selector) Unfunded() error { return s.filter.unfunded }

func (s *Selector) needsCompiling() bool {
	return s.Spec.Filter != "" && s.filter.program == nil && s.invalid == nil && !s.filter.closed
}

// compileStored compiles a filter that cannot be refused, and keeps it if the budget has room. It returns nil if the
// filter is invalid.
func (s *Selector) compileStored() *expression.Program {
	f := &s.filter
	lease := budget.Payer{Account: f.account, Committed: true}.NewLease()
	program, err := expression.CompileConditionWithin(s.Spec.Filter, lease)
	if err != nil {
		lease.Release()
		s.invalid = fmt.Errorf("%s: %w", metakey.Filter, err)
		return nil
	}
	f.unfunded = lease.Confirm()
	if f.unfunded == nil {
		f.program, f.lease = program, lease
	}
	return program
}

// applyFilter empties the views that do not match, and returns how many it has examined. All but the shortest work
// takes a turn.
func (s *Selector) applyFilter(records []storage.Record, verdicts []engine.Verdict) (int, error) {
	f := &s.filter
	if s.Spec.Filter == "" {
		return len(s.views), nil
	}
	if f.closed {
		return 0, engine.ErrConsumerGone
	}
	done := 0
	if f.program != nil && !s.unusedTurn {
		f.account.RunIfIdle(func() { done = s.evaluate(f.program, records, verdicts, 0, false) })
	}
	if done == len(s.views) {
		return done, nil
	}
	if !f.turn.Begin() {
		return 0, ErrWaiting
	}
	s.unusedTurn = false
	defer f.turn.End()
	program := f.program
	if program == nil {
		program = s.compileStored()
	}
	if program == nil {
		return 0, s.invalid
	}
	return s.evaluate(program, records, verdicts, done, true), nil
}

// evaluate applies the filter to the views from first on, and returns the index of the first that it has left. A
// message that a transform has split matches if any part does.
func (s *Selector) evaluate(
	program *expression.Program, records []storage.Record, verdicts []engine.Verdict, first int, inTurn bool,
) int {
	scope := expression.NewScope()
	defer scope.Release()
	cost := 0
	for i := first; i < len(s.views); i++ {
		if cost > maxCostPerTurn {
			return i
		}
		v := &s.views[i]
		seq := records[i].Seq
		matches, failed, tooCostly := false, false, false
		if s.filter.tooCostly[seq] {
			*v = view{failed: true, tooCostly: true}
			continue
		}
		for j := 0; j < len(v.parts) && !matches; j++ {
			scope.Bind(&v.parts[j], nil)
			if !inTurn {
				scope.LowerLimit(maxCostWithoutTurn - cost)
			}
			holds, err := scope.Test(program)
			cost += scope.Cost()
			if !inTurn && cost >= maxCostWithoutTurn {
				return i
			}
			matches = holds && err == nil || err != nil && s.passesUnjudged(program, &v.parts[j])
			failed = failed || err != nil
			tooCostly = tooCostly || errors.Is(err, expression.ErrCostLimit)
		}
		switch {
		case matches:
		case tooCostly: // it might match
			*v = view{failed: true, tooCostly: true}
			s.noteTooCostly(seq)
		default:
			v.parts, verdicts[i].Failed = nil, failed
		}
	}
	return len(s.views)
}

// passesUnjudged reports whether m, on which the filter has failed, is a marker without the payload that it needs.
func (s *Selector) passesUnjudged(program *expression.Program, m *transform.Message) bool {
	return program.Reads()&transform.Payload != 0 && marker.Is(transform.OnDeliver, s.connection(), m)
}
