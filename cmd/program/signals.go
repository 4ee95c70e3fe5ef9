package program

import (
	"context"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/internal/node"
)

// action is what a signal asks the server to do.
type action uint8

const (
	actionQuit     action = iota // shut down
	actionTerm                   // shut down, unless in lame duck mode
	actionReopen                 // reopen the log file
	actionLameDuck               // enter lame duck mode
	actionReload                 // reload the configuration
)

// handled returns the signals that the process subscribes to.
func handled() []os.Signal { return slices.Collect(maps.Keys(actions)) }

// signalHandler turns signals into actions. A shutdown takes effect at once. Other actions run one at a time in serve,
// and a repeated signal is merged with one that is still pending.
type signalHandler struct {
	quit context.CancelFunc // begins the shutdown
	log  *logging.Log
	// lameDuck is set when the signal arrives, because service managers send SIGTERM right after it.
	lameDuck       atomic.Bool
	ignoreLameDuck bool        // set before receive is called
	terminated     atomic.Bool // SIGTERM began the shutdown
	pending        [actionReload + 1]chan struct{}
	goroutines     sync.WaitGroup
}

func newSignalHandler(quit context.CancelFunc, log *logging.Log) *signalHandler {
	h := &signalHandler{quit: quit, log: log}
	for i := range h.pending {
		h.pending[i] = make(chan struct{}, 1)
	}
	return h
}

// receive dispatches signals in the background until ctx ends.
func (h *signalHandler) receive(ctx context.Context, signals <-chan os.Signal) {
	h.goroutines.Go(func() {
		for {
			select {
			case s := <-signals:
				h.log.Noticef("Trapped %q signal", s)
				h.dispatch(actions[s])
			case <-ctx.Done():
				return
			}
		}
	})
}

func (h *signalHandler) wait() { h.goroutines.Wait() }

func (h *signalHandler) dispatch(a action) {
	switch {
	case a == actionQuit, a == actionTerm && !h.lameDuck.Load():
		h.terminated.Store(a == actionTerm)
		h.quit()
		return
	case a == actionTerm:
		return // lame duck mode keeps its full duration
	case a == actionLameDuck && (h.ignoreLameDuck || h.lameDuck.Swap(true)):
		return
	}
	select {
	case h.pending[a] <- struct{}{}:
	default: // already pending
	}
}

// serve runs pending actions until ctx ends.
func (h *signalHandler) serve(ctx context.Context, n *node.Node) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.pending[actionReopen]:
			h.log.Reopen()
		case <-h.pending[actionReload]:
			_ = n.Reload(ctx) // the node logs the outcome
		case <-h.pending[actionLameDuck]:
			h.goroutines.Go(func() {
				n.LameDuck()
				h.quit()
			})
		}
	}
}
