package wasm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tetratelabs/wazero"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestMemoryGrowsAheadOnlyWithinItsLimitAndItsBudget(t *testing.T) {
	t.Parallel()
	var paid, allowed int64
	m := &linearMemory{limit: 400, pay: func(bytes int64) error {
		if paid+bytes > allowed {
			return errors.New("refused")
		}
		paid += bytes
		return nil
	}}
	m.Reallocate(100)[99] = 7
	for _, step := range []struct {
		size          uint64
		allowed, paid int64
		refused       bool
	}{
		{110, 1000, 50, false}, // half as much again
		{150, 50, 50, false},
		{160, 60, 60, false}, // only what it needs
		{170, 60, 60, true},
		{320, 1000, 260, false}, // an eighth more
		{400, 1000, 300, false},
		{401, 1000, 300, true},
	} {
		allowed, m.refused = step.allowed, false
		grown := m.Reallocate(step.size)
		want(t, fmt.Sprint("size ", step.size), []any{grown == nil, m.refused, paid},
			[]any{step.refused, step.refused, step.paid})
		if grown != nil {
			want(t, "length and content", []any{len(grown), grown[99]}, []any{step.size, 7})
		}
	}
	want(t, "an initial size above the limit", len((&linearMemory{limit: 1}).Reallocate(2)), 2)
}

// growingStage plays a transform that takes as many MiB as a payload has letters, and is slow if that begins with "s".
// It rejects the message with its count.
func growingStage() *stage {
	s := newStage()
	s.message = func(p puppet, payload string) (string, error) {
		if !p.grow(len(strings.Trim(payload, "s-")) << 20) {
			return "", errTrap
		}
		if payload[0] == 's' {
			time.Sleep(time.Second)
		}
		return fmt.Sprint(p.count()), nil
	}
	return s
}

func TestCallsShareAnInstanceIfTheBudgetHasNoRoomForAnother(t *testing.T) {
	bubble(t, func(t *testing.T) {
		payer := newTenant(2 << 20)
		p, _, _ := loadPuppet(t, transformManifest(transform.Stateless), `{"limits": {"instances": 4}}`)
		module := openModule(payer.context(t), t, p, growingStage())
		go func() { _, _ = try(t.Context(), module, "A", "s") }()
		elapse(0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := try(ctx, module, "A", "-")
		want(t, "an impatient call is refused", budget.IsRefusal(err), true)
		counts, err := try(t.Context(), module, "A", "-")
		want(t, "a patient call", []any{counts, err, p.Status().Instances}, "[[2] <nil> 1]")

		batch := &transform.Batch{Messages: []transform.Message{{Payload: []byte("<<xx>>")}}}
		var answer transform.Answer
		err = module.Transform(t.Context(), batch, &answer)
		want(t, "growth is refused for now", []bool{budget.IsRefusal(err), answer.Result(0, 0).Temporary()},
			"[true true]")
		payer.limit(1 << 20)
		_, err = try(t.Context(), module, "A", "xx")
		wantError(t, err, transform.ErrUnavailable.Error())
		_, err = try(t.Context(), module, "A", "-")
		want(t, "without any instance", []bool{budget.IsRefusal(err), errors.Is(err, transform.ErrUnavailable)},
			"[true true]")
	})
}

func TestOnlyOneInstanceOfACommittedModuleMayExceedTheBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		payer := newTenant(1 << 20)
		payer.Committed = true
		p, _, _ := loadPuppet(t, transformManifest(transform.Stateless), `{"limits": {"instances": 4}}`)
		module := openModule(payer.context(t), t, p, growingStage())
		_, err := try(t.Context(), module, "A", strings.Repeat("x", 16))
		want(t, "beyond the guarantee", budget.IsRefusal(err), true)
		go func() { _, _ = try(t.Context(), module, "A", "sx") }()
		elapse(0)
		counts, err := try(t.Context(), module, "A", "x")
		want(t, "the second call waits for the new instance", []any{counts, err}, "[[2] <nil>]")
	})
}

func TestShortageClosesIdleInstancesUnlessTheyHaveState(t *testing.T) {
	t.Parallel()
	for state, next := range map[transform.State]string{transform.Stateless: "[1]", transform.Stateful: "[2]"} {
		subtest(t, next, func(t *testing.T) {
			payer := newTenant(4 << 20)
			p, _, _ := loadPuppet(t, transformManifest(state), "{}")
			module := openModule(payer.context(t), t, p, growingStage())
			_, err := try(t.Context(), module, "A", "-")
			must(t, err)
			other := budget.WorkingSet{Account: payer.Account}
			want(t, "another gets the memory", other.Grow(t.Context(), 3<<20) == nil, state == transform.Stateless)
			other.Release()
			counts, err := try(t.Context(), module, "A", "-")
			want(t, "next count", []any{counts, err}, []any{next, nil})
		})
	}
}

func TestInstanceThatIsBusyWhenItsAccountGoesIsClosedAfterItsCall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		payer := newTenant(64 << 20)
		script, _, err := openScript(payer.context(t), t, growingStage(), `{"limits": {"instances": 1}}`)
		must(t, err)
		before := payer.used()
		results := make(chan []string, 2)
		for range 2 {
			go func() {
				counts, _ := try(t.Context(), script, "A", "s")
				results <- counts
			}()
		}
		elapse(0)
		script.ForgetAccount("A")
		want(t, "counts", [][]string{<-results, <-results}, "[[1] [1]]")
		want(t, "charge", payer.used(), before)
	})
}

// operatorStage is the host of one of the operator's transforms.
type operatorStage struct {
	*stage
	account *budget.Account
}

func (s operatorStage) OperatorBudget() *budget.Account { return s.account }

func TestScriptOfTheOperatorIsChargedButNeverRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		payer := newTenant(1)
		script := openModule(t.Context(), t, loadScript(t, "{}"), operatorStage{growingStage(), payer.Account})
		counts, err := try(t.Context(), script, "A", "xx")
		want(t, "result", []any{counts, err, payer.used() > 3<<20}, "[[1] <nil> true]")
		script.(scriptTransformer).ForgetAccount("A")
		want(t, "charge afterwards", payer.used(), 0)
	})
}

func TestDeepRecursionLeavesNoLargeStackBehind(t *testing.T) {
	t.Parallel()
	// A function f(n) that calls f(n-1) unless n is 0.
	const module = preamble + "\x01\x06\x01\x60\x01\x7f\x01\x7f" + "\x03\x02\x01\x00" + "\x07\x05\x01\x01f\x00\x00" +
		"\x0a\x13\x01\x11\x00\x20\x00\x04\x40\x20\x00\x41\x01\x6b\x10\x00\x1a\x0b\x41\x00\x0b"
	runtime := wazero.NewRuntime(t.Context())
	defer runtime.Close(t.Context())
	running, err := runtime.Instantiate(t.Context(), []byte(module))
	must(t, err)
	i, f := &instance{module: running, ctx: t.Context()}, exportOf(running, "f")
	if !f.stack.IsValid() {
		compiled, err := runtime.CompileModule(t.Context(), []byte(module))
		want(t, "only the interpreter hides its stack", err == nil && isInterpreted(compiled), true)
		return
	}
	for _, depth := range []uint32{10, 100_000} {
		before := f.Function
		_, err = i.run(&f, depth)
		want(t, "replaced, and large", []any{f.Function != before, f.stack.Len() > maxIdleStack, err},
			[]any{depth > 10, false, nil})
	}
}

func TestInstanceThatHasTheOverdraftIsClosedAfterItsCall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		payer := tenantOfServer(64 << 20)
		p, _, _ := loadPuppet(t, transformManifest(transform.Stateless), "{}")
		module := openModule(budget.With(t.Context(), payer), t, p, growingStage())
		payer.Account.Force(64 << 20)
		defer payer.Account.Release(64 << 20)
		for range 2 {
			counts, err := try(t.Context(), module, "A", "x")
			want(t, "result and instances", []any{counts, err, p.Status().Instances}, "[[1] <nil> 0]")
		}
	})
}

func TestCopyOfAScriptThatTheBudgetRefusesCostsNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		payer, s := newTenant(16<<20), newStage()
		s.call = func(p puppet, _ *frame.Question, _ *frame.Reply) error {
			p.grow(2 << 20)
			return nil
		}
		script, p, err := openScript(payer.context(t), t, s, "{}")
		must(t, err)
		before := payer.used()
		payer.limit(before + 2<<20)
		_, err = try(t.Context(), script, "A", "a")
		want(t, "refusal, charge and instances", []any{budget.IsRefusal(err), payer.used(), p.Status().Instances},
			[]any{true, before, 0})
	})
}
