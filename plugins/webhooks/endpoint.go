package webhooks

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

const (
	// retryInterval is the wait before the server is asked again after an error.
	retryInterval = 500 * time.Millisecond
	// connectTimeout outlasts a busy server, which is in the same process.
	connectTimeout = 30 * time.Second
)

// endpoint posts the messages of one consumer, on one server.
type endpoint struct {
	source
	log       *slog.Logger
	connector module.Connector
	target    atomic.Pointer[target]
	breaker   *breaker
	watcher   *watcher
	counts    counts

	requests context.Context // ends when open requests are no longer waited for
	active   context.Context // ends when no more messages are taken
	drain    context.CancelFunc
}

func newEndpoint(requests context.Context, h *module.Host, from source, to *target) *endpoint {
	log := h.Log.With("endpoint", from.name)
	e := &endpoint{
		source: from, log: log, connector: h.ForAccount(from.account), breaker: newBreaker(log), requests: requests,
	}
	e.target.Store(to)
	e.watcher = newWatcher(from, log, func() time.Duration { return e.target.Load().timeout })
	e.active, e.drain = context.WithCancel(requests)
	return e
}

// retarget applies new settings to later requests.
func (e *endpoint) retarget(next *target) {
	old := e.target.Swap(next)
	old.transport.CloseIdleConnections()
	e.watcher.stale.raise()
	if !option.Same(old.settings.Written(), next.settings.Written()) {
		e.breaker.probeNow()
	}
}

// run returns when the endpoint is drained.
func (e *endpoint) run() {
	for e.active.Err() == nil {
		if err := e.serve(); err != nil && e.active.Err() == nil {
			e.watcher.fail(fmt.Errorf("cannot connect to the account %q: %w", e.account, err))
		}
		sleep(e.active, retryInterval)
	}
	e.target.Load().transport.CloseIdleConnections()
}

// serve delivers messages for as long as one connection lasts.
func (e *endpoint) serve() error {
	nc, err := nats.Connect("", nats.InProcessServer(e.connector), nats.Name("Trellis webhook "+e.name),
		nats.NoReconnect(), nats.Timeout(connectTimeout),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			e.log.Warn("The connection of a webhook has an error", "error", err)
		}))
	if err != nil {
		return err
	}
	defer nc.Close()
	release := context.AfterFunc(e.requests, nc.Close)
	defer release()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(e.requests)
	defer cancel()
	tasks.Go(func() { e.watcher.run(ctx, js) })
	acker, err := newAcker(ctx, nc, &tasks)
	if err != nil {
		return err
	}
	c := &courier{endpoint: e, js: js, ctx: ctx, acker: acker}
	return newPuller(c, cancel, &tasks).run()
}
