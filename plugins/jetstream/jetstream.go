package jetstream

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Options are what JetStream works with. All of it is needed.
type Options struct {
	Broker *broker.Broker
	// Engine that has found its streams. It is the caller's to close, after the JetStream.
	Engine *engine.Engine
	Clock  clock.Clock
	Log    *slog.Logger
	// Store names the store in which new streams of a kind lie.
	Store func(api.Storage) string
	// Domain that the server belongs to; empty: none.
	Domain string
	// LongReplies name domain and account in the reply subjects of deliveries and of flow control.
	LongReplies bool
	// StaticAccounts says that the configuration lists all accounts. Streams of an unknown account are then leftovers,
	// which health checks report as a warning. Otherwise the account may be one that a resolver fails to find.
	StaticAccounts bool
	Settings
}

// Settings may change while JetStream serves.
type Settings struct {
	// Lax requests may have fields that nobody knows.
	Lax bool
	// MaxMemory and MaxFile bound what all streams of a kind take, in bytes.
	MaxMemory, MaxFile int64
	// MaxWindow bounds the window in which duplicates are recognised; 0: no bound.
	MaxWindow time.Duration
	// MaxAckPending and MaxRequestBatch bound what consumers may ask for, and MaxConsumers how many of them a
	// stream has that says nothing about it; 0: no bound.
	MaxAckPending, MaxRequestBatch, MaxConsumers int
	// MaxStreamBatches and MaxBatches bound how many batches of each kind a stream and the server have under way; 0: 50 and 1000 atomic ones,
	// 1000 and 50000 fast ones.
	MaxStreamBatches, MaxBatches int
	MaxBatchMessages             int           // in an atomic batch; 0: 1000
	BatchPatience                time.Duration // how long a batch waits for its next message; 0: 10 s
	// MaxBuffered is how many bytes of messages wait for a stream before it refuses more; 0: 128 MiB. It holds for streams that start.
	MaxBuffered int64
	// MaxRequests and MaxInfos are how many requests to the API may wait, those of the second kind change nothing; 0: no bound.
	MaxRequests, MaxInfos int
}

// JetStream serves streams. It is safe for concurrent use.
type JetStream struct {
	Options
	settings atomic.Pointer[Settings]
	service  *broker.Service // for requests to the API
	wheel    *clock.Wheel
	requests queue
	infos    queue           // requests that change nothing
	running  context.Context // ends with the serving
	end      context.CancelFunc
	asides   sync.WaitGroup // grows with mu held, and not after the end
	calls    calls          // of all accounts
	usage    usage          // of all accounts

	fastBatches, atomicBatches atomic.Int64 // under way on all streams
	staged                     atomic.Int64 // bytes of messages in the atomic ones

	dispatcher dispatcher // feeds requests and infos
	enabling   sync.Mutex // held while an account is enabled, disabled or purged; taken before mu

	toldFull [len(usage{})]atomic.Int64 // when, see tellFull

	mu       sync.RWMutex
	accounts map[string]*account
	held     map[string][]*engine.Stream // of accounts that are not enabled
	absent   map[string][]engine.Absent  // by account; does not change
}

// kind is the name of this front among those of the engine.
const kind = "js"

// Start serves the API and the streams that the engine has found. Accounts use it from Enable on.
func Start(o Options) (*JetStream, error) {
	js := &JetStream{
		Options: o, wheel: clock.NewWheel(o.Clock),
		accounts: make(map[string]*account), held: make(map[string][]*engine.Stream), absent: make(map[string][]engine.Absent),
	}
	js.running, js.end = context.WithCancel(context.Background())
	js.settings.Store(&o.Settings)
	for _, s := range o.Engine.Found() {
		if name := s.Name(); name.Kind == kind {
			js.held[name.Account] = append(js.held[name.Account], s)
		}
	}
	for _, s := range o.Engine.Absent() {
		if s.Name.Kind == kind {
			js.absent[s.Name.Account] = append(js.absent[s.Name.Account], s)
		}
	}
	var err error
	js.service, err = o.Broker.NewService(broker.ServiceOptions{Name: "jetstream", Handle: js.take, Trace: traceAPI})
	if err == nil {
		err = js.service.SubscribeEverywhere(0, apiPrefix+">", apiPrefix+"DIRECT.GET.>", apiPrefix+"CONSUMER.MSG.NEXT.>")
	}
	if err != nil {
		js.wheel.Close()
		return nil, fmt.Errorf("starting JetStream: %w", err)
	}
	return js, nil
}

// Configure puts other settings into force.
func (js *JetStream) Configure(s Settings) { js.settings.Store(&s) }

// Close ends the serving of all streams. What was acknowledged is durable; the engine stays open.
func (js *JetStream) Close() {
	js.mu.Lock()
	js.end()
	js.mu.Unlock()
	js.asides.Wait()
	js.service.Close()
	js.requests.close()
	js.infos.close()
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, a := range js.accounts {
		a.close()
	}
	js.wheel.Close()
}

// aside does what takes long while JetStream serves, until the context ends.
func (js *JetStream) aside(do func(context.Context)) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.running.Err() == nil {
		js.asides.Go(func() { do(js.running) })
	}
}

// Enable lets an account use JetStream within limits, or changes them.
func (js *JetStream) Enable(name string, l AccountLimits) {
	js.enabling.Lock()
	defer js.enabling.Unlock()
	js.mu.Lock()
	defer js.mu.Unlock()
	if a := js.accounts[name]; a != nil {
		a.limits.Store(&l)
		return
	}
	a := newAccount(js, name, &l)
	js.accounts[name] = a
	for _, s := range js.absent[name] {
		a.miss(s)
	}
	for _, e := range js.newest(js.held[name]) {
		if err := a.adopt(e); err != nil {
			js.Log.Error("A stream cannot be served", "account", name, "stream", e.Name().Stream, "error", err)
		}
	}
	delete(js.held, name)
}

// newest takes those out of an account's streams, oldest first, whose name a later one has: a restored backup or a store that
// is back may bring them. They stay in their stores as they are.
func (js *JetStream) newest(streams []*engine.Stream) []*engine.Stream {
	named := make(map[engine.Name]*engine.Stream)
	for _, e := range streams {
		if len(e.Config()) > 0 { // else it never became a stream
			named[e.Name()] = e
		}
	}
	return slices.DeleteFunc(streams, func(e *engine.Stream) bool {
		name := e.Name()
		older := len(e.Config()) > 0 && named[name] != e
		if older {
			js.Log.Error("A stream is not served: a newer one has its name", "account", name.Account, "stream", name.Stream)
		}
		return older
	})
}

// Disable takes JetStream away from an account. Its streams are kept, and are back when it is enabled again.
func (js *JetStream) Disable(name string) {
	js.enabling.Lock()
	defer js.enabling.Unlock()
	js.mu.Lock()
	defer js.mu.Unlock()
	a := js.accounts[name]
	if a == nil {
		return
	}
	delete(js.accounts, name)
	js.holdLocked(name, a.close())
}

// holdLocked sets the streams that are kept for an account that is not enabled.
func (js *JetStream) holdLocked(name string, streams []*engine.Stream) {
	if len(streams) == 0 {
		delete(js.held, name)
		return
	}
	js.held[name] = streams
}

// Waiting names the accounts that have streams and are not enabled.
func (js *JetStream) Waiting() []string {
	js.mu.RLock()
	defer js.mu.RUnlock()
	return slices.Sorted(maps.Keys(js.held))
}

// account returns an account that may use JetStream, or nil.
func (js *JetStream) account(name string) *account {
	js.mu.RLock()
	defer js.mu.RUnlock()
	return js.accounts[name]
}
