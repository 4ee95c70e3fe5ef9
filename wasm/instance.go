package wasm

import (
	"context"
	"fmt"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/experimental/sysfs"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm/fuel"
)

// instance is one copy of a program, with its own memory. One goroutine uses it at a time. After a failed call it must
// be closed.
type instance struct {
	program   *program
	hostState *hostState
	module    api.Module
	memory    api.Memory
	linear    *linearMemory // behind memory, for a script or a tenant; otherwise nil
	charge    charge
	counter   api.MutableGlobal
	reserve   api.MutableGlobal // refills the counter; nil if fuel is not sliced
	granted   int64             // the fuel of the last refill
	buffer    export
	answer    export // exportCall
	convert   export // exportTransform, with a nil Function when the guest has none
	ctx       context.Context
	stack     [1]uint64
	room      uint32             // size of the guest's buffer
	at        uint32             // address of the guest's buffer
	shown     transform.Batch    // the batch of the current call
	reader    frame.AnswerReader // decodes the guest's results

	extraTime  time.Duration // added to the timeout of the next call
	drewRandom bool          // it has called the import random

	// The last request and reply of an authenticator, kept here to avoid an allocation per call.
	question frame.Question
	reply    frame.Reply

	// The state of host functions during a call.
	deadline     time.Time       // zero until the first host function is called
	guestTime    time.Time       // the guest's time; zero until it reads the clock
	line         []byte          // the incomplete line of its output
	panicked     []byte          // what a transform has printed since it began to panic
	hostResponse []byte          // the response of the last host call, not yet fetched
	calling      context.Context // the caller's context
	account      string          // of a transform's messages; otherwise ""
	// serviceFailed is set if a host service has been unavailable.
	serviceFailed bool
	// outage is the latest error of a host service in this call that a retry can mend, or nil.
	outage    error
	announced []host.Change // by a script, and not yet passed on
}

// instanceKey is the context key under which host functions find the calling instance.
type instanceKey struct{}

// start creates and initializes an instance that uses the given host state.
func (p *program) start(s *hostState) (*instance, error) {
	i, err := p.instantiate(s)
	if err != nil {
		return nil, err
	}
	if initialize := i.module.ExportedFunction(exportInitialize); initialize != nil {
		if err := initialize.CallWithStack(i.ctx, nil); err != nil {
			err = i.withRefusal(p.trap(err, i.left()))
			i.close()
			return nil, fmt.Errorf("start: %w", err)
		}
	}
	return i, nil
}

// instantiate makes an instance in which no code has run.
func (p *program) instantiate(s *hostState) (*instance, error) {
	i := &instance{program: p, hostState: s, ctx: context.Background(), calling: context.Background()}
	if p.imports {
		i.ctx = context.WithValue(i.ctx, instanceKey{}, i)
	}
	config := wazero.NewModuleConfig().WithName("").WithStartFunctions()
	if s.files != nil {
		mounted := wazero.NewFSConfig().(sysfs.FSConfig).WithSysFSMount(newFolder(s.files), "/")
		config = config.WithFSConfig(mounted).WithStdout(i).WithStderr(i)
	}
	ctx := i.ctx
	if p.script != nil || s.payer.Account != nil {
		i.linear = &linearMemory{limit: p.limits.memory, pay: i.pay}
		if p.script != nil {
			i.linear.limit = p.script.memory
		}
		ctx = experimental.WithMemoryAllocator(ctx, i.linear)
	}
	i.charge = s.newCharge()
	err := i.pay(p.instanceCost)
	if err != nil {
		i.releaseCharge()
		return nil, fmt.Errorf("start: %w", err)
	}
	module, err := p.runtime.InstantiateModule(ctx, p.module, config)
	if err != nil {
		defer i.releaseCharge()
		return nil, fmt.Errorf("start: %w", i.withRefusal(p.trap(err, 0)))
	}
	i.module, i.memory = module, module.Memory()
	i.counter = module.ExportedGlobal(fuel.Global).(api.MutableGlobal)
	if !p.short {
		i.reserve = module.ExportedGlobal(fuel.Reserve).(api.MutableGlobal)
	}
	i.buffer = exportOf(module, exportBuffer)
	i.answer = exportOf(module, exportCall)
	i.convert = exportOf(module, exportTransform)
	return i, nil
}

// refill gives the guest fuel for a call.
func (i *instance) refill(budget int64) {
	i.granted = budget
	if i.reserve == nil {
		i.counter.Set(uint64(budget))
		return
	}
	i.counter.Set(0)
	i.reserve.Set(uint64(budget))
}

// left returns the remaining fuel, which is negative if it has run out.
func (i *instance) left() int64 {
	left := int64(i.counter.Get())
	if i.reserve != nil {
		left += int64(i.reserve.Get())
	}
	return left
}

func (i *instance) close() {
	i.module.Close(i.ctx) // fails only if already closed
	i.releaseCharge()
}

// withRefusal adds the budget's refusal of memory, if any, to the error of a call.
func (i *instance) withRefusal(err error) error {
	if i.charge.refusal == nil {
		return err
	}
	return fmt.Errorf("%w: %w", err, i.charge.refusal)
}

// begin resets the state of host functions for a new call.
func (i *instance) begin(ctx context.Context) {
	i.deadline = time.Time{}
	i.guestTime = time.Time{}
	i.calling = ctx
	i.account = ""
	i.charge.refusal = nil
	i.panicked = nil
	i.serviceFailed = false
	i.outage = nil
}

// makeRoom returns size bytes of the guest's memory for a request. They are valid until the guest runs.
func (i *instance) makeRoom(size int) ([]byte, error) {
	if uint64(size) > uint64(i.program.limits.memory) {
		return nil, fmt.Errorf("%d bytes exceed the module's memory limit", size)
	}
	if uint32(size) > i.room {
		want := uint32(min(2*int64(size), i.program.limits.memory/4))
		want = max(want, uint32(size))
		i.refill(i.program.bufferFuel(want))
		at, err := i.run(&i.buffer, want)
		if err != nil {
			return nil, err
		}
		i.at, i.room = at, want
	}
	b, ok := i.memory.Read(i.at, i.room)
	if !ok {
		return nil, fmt.Errorf("%w: its buffer of %d bytes at %d is out of bounds", ErrAnswer, i.room, i.at)
	}
	return b[:0], nil
}

// write puts a request into the guest's buffer, and returns its length.
func (i *instance) write(q *frame.Question) (size int, err error) {
	b, err := i.makeRoom(0)
	if err != nil {
		return 0, err
	}
	question := frame.AppendQuestion(b, q)
	// The length does not show a reallocation: the encoder appends an empty nested field before it drops it.
	if cap(question) != cap(b) {
		b, err = i.makeRoom(len(question))
		if err != nil {
			return 0, err
		}
		copy(b[:len(question)], question)
	}
	return len(question), nil
}

// ask calls f with the request of that size in the buffer, and returns the response frame. It is valid until the guest
// runs again.
func (i *instance) ask(f *export, size int, budget int64) ([]byte, error) {
	i.refill(budget)
	at, err := i.run(f, uint32(size))
	if err != nil {
		return nil, err
	}
	head, ok := i.memory.Read(at, frame.HeaderSize)
	if !ok {
		return nil, fmt.Errorf("%w: its result at %d is out of bounds", ErrAnswer, at)
	}
	h, err := frame.ReadHeader(head)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrAnswer, err)
	}
	answer, ok := i.memory.Read(at, h.Size)
	if !ok {
		return nil, fmt.Errorf("%w: its result of %d bytes at %d is out of bounds", ErrAnswer, h.Size, at)
	}
	return answer, nil
}

// run calls a function of the guest that takes a number and returns one.
func (i *instance) run(f *export, argument uint32) (uint32, error) {
	i.stack[0] = uint64(argument)
	if err := f.CallWithStack(i.ctx, i.stack[:]); err != nil {
		return 0, i.withRefusal(i.withPanic(i.program.trap(err, i.left())))
	}
	f.trimStack(i.module)
	return uint32(i.stack[0]), nil
}

// call makes any call other than a transform. After an error the instance must be closed; an error that the guest
// reports is in the reply's Failure. Byte slices of the reply are valid until the guest runs again.
func (i *instance) call(ctx context.Context, q *frame.Question, r *frame.Reply, budget int64) error {
	i.begin(ctx)
	i.guestTime = q.Now // the time in the request
	size, err := i.write(q)
	var b []byte
	if err == nil {
		b, err = i.ask(&i.answer, size, budget)
	}
	if err == nil {
		if err = frame.ReadReply(b, q.Call, r); err != nil {
			err = fmt.Errorf("%w: %w", ErrAnswer, err)
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", q.Call, err)
	}
	r.Failure = i.withSandboxHint(redact.Replace(r.Failure, i.hostState.secrets))
	r.Verdict.Detail += i.sandboxHint(r.Verdict.Detail)
	return nil
}
