package wasm

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// fuelPerByte is the default budget of a large message. Parsing JSON into a tree and writing it again takes several
// hundred units per byte.
const fuelPerByte = 1000

// budget returns the fuel for one message.
func (t *transformer) budget(m *transform.Message) int64 {
	if !t.plugin.scalesFuel {
		return t.plugin.limits.fuel
	}
	return max(t.plugin.limits.fuel, int64(frame.MessageSize(m))*t.plugin.byteFuel())
}

// byteFuel returns the default budget for each byte of a large message.
func (g *guest) byteFuel() int64 {
	if g.script != nil {
		return scriptFuelPerByte
	}
	return fuelPerByte
}

// bufferFuelPerByte is enough to clear a new request buffer and to copy the old one, byte by byte.
const bufferFuelPerByte = 16

// bufferFuel returns the fuel for allocating a request buffer of so many bytes.
func (g *guest) bufferFuel(size uint32) int64 {
	if !g.scalesFuel {
		return g.limits.fuel
	}
	return max(g.limits.fuel, int64(size)*bufferFuelPerByte)
}

// isLarge reports whether a message gets more fuel than the limit of a call.
func (t *transformer) isLarge(m *transform.Message) bool { return t.budget(m) > t.plugin.limits.fuel }

// openSliced compiles the module a second time with its fuel in slices, if large messages would otherwise pause the
// broker for longer than one slice. Small messages stay on the faster code.
func (t *transformer) openSliced(ctx context.Context) (err error) {
	g := t.plugin.guest
	if !g.short || !g.scalesFuel || t.reads&(transform.Header|transform.Payload) == 0 {
		return nil
	}
	t.sliced, err = g.compileModule(ctx, g.sliced, false)
	return err
}

// tenantHost is a host that limits how long a module may go on failing within one batch.
type tenantHost interface{ FailureBudget() time.Duration }

// hasFailedTooLong reports whether the rest of a batch should be given up.
func (t *transformer) hasFailedTooLong(since time.Time) bool {
	h, ok := t.hostState.host.(tenantHost)
	return ok && h.FailureBudget() > 0 && time.Since(since) > h.FailureBudget()
}

// failureCause returns the publisher's error text for a failure that ended an instance.
func failureCause(err error) rejection.Cause {
	if refusal, ok := errors.AsType[*budget.MemoryError](err); ok {
		return rejection.Unavailable.Because(refusal.Error())
	}
	switch {
	case errors.Is(err, ErrFuel):
		return rejection.Refused.Because(rejection.OutOfFuel)
	case errors.Is(err, ErrTrap):
		return rejection.Refused.Because("trap")
	case errors.Is(err, ErrTime):
		return rejection.Unavailable.Because("timeout")
	case errors.Is(err, ErrAnswer):
		return rejection.Refused.Because("invalid result")
	}
	return rejection.Refused.Because("out of memory")
}

// blameOutage returns the cause of a call's failure. If a host service was down in that call, a retry can help.
func (i *instance) blameOutage(cause rejection.Cause) rejection.Cause {
	if i.outage != nil {
		cause.Kind = rejection.Unavailable
	}
	return cause
}

// failNext leaves the next message without a result.
func failNext(answer *transform.Answer, cause rejection.Cause) {
	message := answer.Answered()
	answer.Skip()
	answer.Fail(message, cause.Reason)
	if cause.Kind == rejection.Unavailable {
		answer.MarkTemporary(message)
	}
}
