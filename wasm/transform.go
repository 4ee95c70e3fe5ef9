package wasm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// callFuel is the budget of a call with several messages, unless that of one message is larger.
	callFuel = slice
	// callBytes limits the input of a call with several messages.
	callBytes = 256 << 10
	// callOutput is the target limit for the output of a call with several messages, in bytes.
	callOutput = 2 << 20
	// modestOutput is the output that a call with several messages may have however little memory a tenant has left.
	modestOutput = 256 << 10
	// outputCopies is how many times the output of a call must fit into a tenant's spare memory. The instance grows
	// by several times the output, and the host keeps the answer and copies of it.
	outputCopies = 8
	// manyItems is the number of results and replacements that any call may return.
	manyItems = 16 << 10
	// maxItems is the number that no call may exceed. Its messages then get a call each.
	maxItems = 64 << 10
	// reusedItems is the number up to which an instance keeps the memory for reading them.
	reusedItems = 256
	// singleCallsAfterFailure is how many messages get a call each after a failure, so that the next bad message costs
	// only one instance.
	singleCallsAfterFailure = 4096
)

// transformDriver makes transformers of a guest.
type transformDriver struct {
	plugin      *plugin
	description transform.Description
}

// Describe implements transform.Driver. A stateful guest always reads the account, even if its manifest does not say
// so.
func (d *transformDriver) Describe() transform.Description { return d.description }

// Open implements transform.Driver.
func (d *transformDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (transform.Transformer, error) {
	o, err := d.plugin.open(ctx, frame.Transform, settings, h)
	if err != nil {
		return nil, err
	}
	t := &transformer{opened: o, reads: d.plugin.manifest.Transform.Reads}
	p := t.newPool(t.plugin.limits.instances)
	i, err := p.take(ctx) // validates the settings
	if err != nil {
		return nil, errors.Join(err, o.close())
	}
	o.hostState.serving.Store(true)
	p.put(i)
	t.effects = d.description.Effects || grantsEffects(h)
	if d.description.State == transform.Stateless {
		t.shared = p
	} else {
		t.closePool(p)
	}
	if err := t.openSliced(ctx); err != nil {
		return nil, errors.Join(err, o.close())
	}
	if t.shared != nil && t.sliced != nil {
		t.large = t.newPoolOf(t.sliced, t.plugin.limits.instances)
	}
	return t, nil
}

// effectsHost is a host that knows whether it grants a service that must not be called twice for one message.
type effectsHost interface{ GrantsEffects() bool }

func grantsEffects(h host.Host) bool {
	services, ok := h.(effectsHost)
	return ok && services.GrantsEffects()
}

// transformer is a guest that transforms. A stateful instance serves only one account, so that no data leaks between
// accounts.
type transformer struct {
	*opened
	reads   transform.Parts // as the guest itself declares
	shared  *pool           // serves all accounts; nil if the guest is stateful
	effects bool            // a message must not be processed twice
	sliced  *program        // for large messages, and for all if the guest is stateful; may be nil
	large   *pool           // of sliced, beside shared; may be nil

	byAccount   sync.Map     // of *pool, when none is shared
	making      sync.Mutex   // held while a pool is made
	recentFuel  atomic.Int64 // recent fuel per message
	output      atomic.Int64 // recent output bytes per message
	singleCalls atomic.Int64 // messages that still get a call each
}

// pool returns the instances for an account.
func (t *transformer) pool(account string) *pool {
	if t.shared != nil {
		return t.shared
	}
	if p, ok := t.byAccount.Load(account); ok {
		return p.(*pool)
	}
	t.making.Lock()
	defer t.making.Unlock()
	p, ok := t.byAccount.Load(account)
	if !ok {
		p = t.newPoolOf(t.statefulProgram(), t.plugin.limits.instances)
		t.byAccount.Store(account, p)
	}
	return p.(*pool)
}

// statefulProgram returns the program of the instances that serve one account.
func (t *transformer) statefulProgram() *program { return cmp.Or(t.sliced, t.program) }

// EraseAccount drops the state and the instances of an account that has been purged.
func (t *transformer) EraseAccount(account string) {
	t.closeInstancesOf(account)
	t.hostState.dropStateOf(account)
}

func (t *transformer) closeInstancesOf(account string) {
	p, found := t.byAccount.LoadAndDelete(account)
	if found {
		t.closePool(p.(*pool))
	}
}

// Transform implements transform.Transformer. Only a message that ends an instance is left unanswered.
func (t *transformer) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	usual, done := t.instancesFor(ctx, batch.Account)
	defer done()
	p := usual
	i, err := p.take(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", transform.ErrUnavailable, err)
	}
	var fault error
	var firstFailure time.Time
	limit := t.firstLimit(batch)
	for at := 0; at < len(batch.Messages) && !answer.Yield(); {
		n := t.portion(limit.of(batch.Messages[at:]))
		wanted := usual
		if n == 1 && t.large != nil && t.isLarge(&batch.Messages[at]) {
			wanted = t.large
		}
		if wanted != p {
			p.put(i)
			p = wanted
			i, err = p.take(ctx)
			if err != nil {
				return fmt.Errorf("%w: %w", transform.ErrUnavailable, err)
			}
		}
		err := t.ask(ctx, i, batch, at, n, answer)
		if err == nil {
			t.plugin.succeeded()
			at += n
			if at < len(batch.Messages) && t.mayRunLong() {
				limit = limitAfter(i, n)
			}
			continue
		}
		if reported := new(frame.FailureError); errors.As(err, &reported) {
			if i.outage != nil { // the guest may have worded its own error
				err = fmt.Errorf("%w, while a host service was %w", err, host.ErrNotReady)
			}
			if !t.effects {
				p.put(i)
				return err
			}
			// The host does not retry a batch with effects, so the later messages get their results here.
			fault = err
			answer.Truncate(at)
			answer.Skip()
			at++
			continue
		}
		answer.Truncate(at)
		cause := i.blameOutage(failureCause(err))
		p.discard(i)
		t.plugin.failed(err)
		t.singleCalls.Store(singleCallsAfterFailure)
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		} else if t.hasFailedTooLong(firstFailure) {
			return fmt.Errorf("%w: it keeps failing: %w", transform.ErrUnavailable, err)
		}
		if n == 1 || t.effects {
			fault = err
			for range n {
				failNext(answer, cause)
			}
			at += n
		}
		i, err = p.take(ctx)
		if err != nil {
			return fmt.Errorf("%w: %w", transform.ErrUnavailable, err)
		}
	}
	p.put(i)
	return fault
}

// maxCallFuel returns the largest budget of a call.
func (t *transformer) maxCallFuel() int64 { return max(t.plugin.limits.fuel, callFuel) }

// maxCallOutput returns the target limit for the output of the next call. It is lower for a tenant near its limit,
// whose messages would otherwise fail together although each has room.
func (t *transformer) maxCallOutput() int64 {
	return min(callOutput, max(modestOutput, t.hostState.payer.Account.Spare()/outputCopies))
}

// portion returns the number of messages for the next call: as many as should fit its fuel and output limit, judging by
// recent messages.
func (t *transformer) portion(messages []transform.Message) int {
	if len(messages) == 1 || t.effects {
		return 1
	}
	if left := t.singleCalls.Load(); left > 0 {
		t.singleCalls.Store(left - 1) // a lost update is harmless
		return 1
	}
	limit := min(int64(len(messages)), max(1, t.maxCallFuel()/2/(t.recentFuel.Load()+1)))
	output := t.output.Load() + 1
	if limit*output > modestOutput {
		limit = min(limit, max(1, t.maxCallOutput()/output))
	}
	if d := t.plugin.manifest.Transform; d != nil && d.State == transform.Stateful {
		limit = min(limit, int64(maxItems/d.Most())) // more items would end the instance, and with it the state
	}
	size := 0
	for n := range messages[:limit] {
		own := frame.MessageSize(&messages[n])
		size += own
		if size > callBytes || t.plugin.scalesFuel && int64(own)*t.plugin.byteFuel() > t.plugin.limits.fuel {
			return max(n, 1)
		}
	}
	return int(limit)
}

// ask passes n messages of a batch to a guest. It returns an error unless each has a result.
func (t *transformer) ask(
	ctx context.Context, i *instance, batch *transform.Batch, at, n int, answer *transform.Answer,
) error {
	i.begin(ctx)
	i.account = batch.Account
	i.shown.Hook = batch.Hook
	i.shown.Connection = batch.Connection
	i.shown.Messages = batch.Messages[at : at+n]
	i.shown.Account = ""
	if t.reads&transform.Account != 0 {
		i.shown.Account = batch.Account
	}
	i.shown.Subscriber = batch.Subscriber
	i.shown.Publisher = batch.Publisher
	size := frame.BatchSize(&i.shown)
	b, err := i.makeRoom(size)
	if err != nil {
		return err
	}
	frame.AppendBatch(b, &i.shown)
	i.shown.Messages = nil
	budget := min(int64(n)*t.plugin.limits.fuel, t.maxCallFuel())
	if n == 1 && !i.program.short {
		budget = t.budget(&batch.Messages[at])
	}
	b, err = i.ask(&i.convert, size, budget)
	if err != nil {
		return i.metered(err, budget)
	}
	t.recordOutput(len(b) / n)
	if err = i.readAnswer(b, n, answer); err != nil {
		if reported := new(frame.FailureError); errors.As(err, &reported) {
			reported.Reason = i.hostState.redact(reported.Reason) + i.sandboxHint(reported.Reason)
			return i.metered(err, budget)
		}
		return fmt.Errorf("%w: %w", ErrAnswer, err)
	}
	if answer.Answered() != at+n {
		return fmt.Errorf("%w: %d results for %d messages", ErrAnswer, answer.Answered()-at, n)
	}
	t.recordFuel(i, budget, n)
	return nil
}

// readAnswer adds the results for n messages to answer.
func (i *instance) readAnswer(b []byte, n int, answer *transform.Answer) error {
	h, _ := frame.ReadHeader(b) // ask has read it
	switch items := int64(h.Count); {
	case items > max(min(int64(n)*transform.MaxExpansion, maxItems)+1, manyItems):
		return fmt.Errorf("%d items for %d messages; %s", items, n, partsLimit)
	case items > reusedItems: // the instance's reader would keep its memory
		return new(frame.AnswerReader).Read(b, answer)
	}
	return i.reader.Read(b, answer)
}

// recordOutput updates the estimate of output bytes per message.
func (t *transformer) recordOutput(each int) {
	if before := t.output.Load(); int64(each) > before || int64(each) < before/4 {
		t.output.Store(int64(each))
	}
}

// recordFuel updates the estimate of fuel per message after a call with n messages. It skips a single message once
// there is an estimate, because reading the counter would add much to that call's cost.
func (t *transformer) recordFuel(i *instance, budget int64, n int) {
	before := t.recentFuel.Load()
	if n == 1 && before > 0 {
		return
	}
	if each := (budget - i.left()) / int64(n); each > before || each < before/4 {
		t.recentFuel.Store(each)
	}
}

// Close implements transform.Transformer.
func (t *transformer) Close(ctx context.Context) error {
	err := t.close()
	if t.sliced != nil {
		err = errors.Join(err, t.sliced.close(ctx))
	}
	return err
}
