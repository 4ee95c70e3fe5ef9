package wasm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	exportBacktrace = "trellis_backtrace"
	// backtraceMemory is the memory that an instance may use beyond its limit, to report where it was stopped.
	backtraceMemory = 1 << 20
	// sourceCopies is how often a script is in memory: as deployed, parsed, and linked.
	sourceCopies = 3
	// maxBacktrace is the length in bytes at which a stack is cut.
	maxBacktrace = 16 << 10
)

var errOutOfMemory = errors.New("ran out of memory")

// scriptDriver makes transformers of a script.
type scriptDriver struct{ plugin *plugin }

// Describe implements transform.Driver.
func (d *scriptDriver) Describe() transform.Description { return *d.plugin.manifest.Transform }

// Open implements transform.Driver. It runs the script's top level, and instances start as copies of the result. If
// that has drawn random numbers, such as a prefix for IDs, each instance runs the top level itself.
func (d *scriptDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (transform.Transformer, error) {
	o, err := d.plugin.open(ctx, frame.Transform, settings, h)
	if err != nil {
		return nil, err
	}
	err = o.lease.Take(sourceCopies * d.plugin.script.size)
	if err == nil {
		err = o.hostState.payer.Compile(ctx, 0, func() error { return o.takeSnapshot(ctx) })
	}
	if err != nil {
		return nil, errors.Join(err, o.close())
	}
	if server, ok := h.(operatorHost); ok {
		o.hostState.operator = server.OperatorBudget()
	}
	described := d.Describe()
	t := &transformer{opened: o, reads: described.Reads, effects: described.Effects || grantsEffects(h)}
	return scriptTransformer{t}, nil
}

// takeSnapshot runs the top level, and keeps the result unless that has drawn random numbers.
func (o *opened) takeSnapshot(ctx context.Context) error {
	first, err := o.openScript(ctx)
	if err != nil {
		return err
	}
	defer first.close()
	o.hostState.serving.Store(true)
	if first.drewRandom {
		return nil
	}
	err = o.lease.Take(int64(len(first.linear.afterStack())))
	if err == nil {
		o.snapshot = first.snapshot()
	}
	return err
}

// openScript makes an instance that has run the top level.
func (o *opened) openScript(ctx context.Context) (*instance, error) {
	i, err := o.program.start(o.hostState)
	if errors.As(err, new(*budget.MemoryError)) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w; a script needs at least 2 MiB of limits.memory", err)
	}
	err = o.runTopLevel(ctx, i)
	if err != nil {
		i.close()
		return nil, err
	}
	return i, nil
}

func (o *opened) runTopLevel(ctx context.Context, i *instance) error {
	s := o.plugin.script
	settings := s.Settings(o.settings, o.plugin.grants.list())
	q := frame.Question{
		Call: frame.Open, Now: o.hostState.host.Now(), Contract: o.hostState.contract, Settings: settings,
	}
	i.extraTime = scriptTimePerByte * time.Duration(len(settings))
	var r frame.Reply
	err := i.call(ctx, &q, &r, scriptOpenFuel)
	if err != nil {
		return s.explainStop(i, err)
	}
	if r.Failure != nil {
		text, _ := s.Explain(r.Failure.Error())
		return i.withRefusal(errors.New(text))
	}
	return nil
}

// explainStop adds the script's stack to the error that has ended an instance.
func (s *script) explainStop(i *instance, err error) error {
	if i.linear.refused && errors.Is(err, ErrTrap) {
		err = i.withRefusal(errOutOfMemory)
	}
	text, _ := s.Explain(i.backtrace())
	return fmt.Errorf("%w %s", err, text)
}

// backtrace returns the stack of the call that has ended the instance, or nothing if that has left it too damaged.
func (i *instance) backtrace() string {
	i.linear.limit += backtraceMemory
	i.refill(shortFuel)
	at, err := i.run(new(exportOf(i.module, exportBacktrace)), 0)
	if err != nil {
		return ""
	}
	size, _ := i.memory.ReadUint32Le(at)
	stack, _ := i.memory.Read(at+4, min(size, maxBacktrace))
	return string(stack)
}

// scriptTransformer is a transformer whose guest is an interpreter. An exception fails only its message, and leaves
// the instance in use.
type scriptTransformer struct{ *transformer }

// ForgetAccount closes the instances of an account that the server has forgotten. They hold only caches, unlike those
// of a stateful module.
func (t scriptTransformer) ForgetAccount(account string) { t.closeInstancesOf(account) }

// Transform implements transform.Transformer.
func (t scriptTransformer) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	p, done := t.instancesFor(ctx, batch.Account)
	defer done()
	var failures messageErrors
	var firstFailure time.Time
	limit := t.firstLimit(batch)
	for answer.Answered() < len(batch.Messages) && !answer.Yield() {
		i, err := p.take(ctx)
		if err != nil {
			return fmt.Errorf("%w: %w", transform.ErrUnavailable, err)
		}
		at := answer.Answered()
		n := t.portion(limit.of(batch.Messages[at:]))
		usable := t.transformPortion(ctx, i, batch, n, answer, &failures)
		if usable && answer.Answered() < len(batch.Messages) && t.mayRunLong() {
			limit = limitAfter(i, answer.Answered()-at) // fewer than n after an exception
		}
		if usable && int64(len(i.linear.buffer)) <= t.plugin.script.memory {
			p.put(i)
		} else {
			p.discard(i)
		}
		if usable {
			continue
		}
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		} else if t.hasFailedTooLong(firstFailure) {
			return fmt.Errorf("%w: the script keeps failing", transform.ErrUnavailable)
		}
	}
	if failures == nil {
		return nil
	}
	return failures
}

// transformPortion makes one call for the next n messages, and reports whether the instance can be used again.
func (t scriptTransformer) transformPortion(
	ctx context.Context, i *instance, batch *transform.Batch, n int, answer *transform.Answer, failures *messageErrors,
) bool {
	s, at := t.plugin.script, answer.Answered()
	i.linear.refused = false
	size := frame.MessageSize(&batch.Messages[at])
	i.linear.limit = s.memory + s.memoryPerByte*int64(size)
	i.extraTime = s.timePerByte * time.Duration(size)
	err := t.ask(ctx, i, batch, at, n, answer)
	if err == nil {
		t.plugin.succeeded()
		return true
	}
	if thrown, ok := errors.AsType[*frame.FailureError](err); ok && answer.Answered() < at+n {
		if i.linear.refused && answer.Answered() > at { // the earlier outputs have taken the memory
			t.singleCalls.Store(singleCallsAfterFailure)
			return true
		}
		text, place := s.Explain(thrown.Reason)
		cause := i.blameOutage(rejection.Refused.Because("script error at " + place))
		if i.charge.refusal != nil {
			cause = rejection.Unavailable.Because(i.charge.refusal.Error())
		}
		explained := redact.Quoting(errors.New(text), withExplanation(cause.Reason, text))
		if strings.Contains(text, tooManyParts) { // the publisher can avoid that with smaller messages
			cause.Reason += ": " + partsLimit
		}
		failures.add(answer, cause, i.withRefusal(explained))
		return true
	}
	answer.Truncate(at)
	err = s.explainStop(i, err)
	t.plugin.failed(err)
	t.singleCalls.Store(singleCallsAfterFailure)
	if n == 1 {
		failures.add(answer, i.blameOutage(failureCause(err)), err)
	}
	return false
}

// messageErrors holds the errors of the messages of a batch that have failed, in order.
type messageErrors []messageError

type messageError struct {
	message int
	err     error
}

// add fails the next message with a reason for its publisher.
func (m *messageErrors) add(answer *transform.Answer, cause rejection.Cause, err error) {
	message := answer.Answered()
	failNext(answer, cause)
	*m = append(*m, messageError{message, err})
}

func (m messageErrors) Error() string { return m[0].err.Error() }

func (m messageErrors) Unwrap() error { return m[0].err }

// ErrorOf returns the error of one message, which the host quarantines with it.
func (m messageErrors) ErrorOf(message int) error {
	for _, failure := range m {
		if failure.message == message {
			return failure.err
		}
	}
	return m
}
