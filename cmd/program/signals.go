package program

import (
	"context"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/server/node"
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

// lastChance is how long a shutdown still stores backlogs after a second signal. Some supervisors send one to the
// process and another to its group, which must not lose messages in an ordinary shutdown.
const lastChance = time.Second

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

// receive dispatches signals in the background until stop is called. serving ends when the shutdown begins, and
// drainCtx after a repeated request for it.
func (h *signalHandler) receive(
	serving context.Context, signals <-chan os.Signal,
) (drainCtx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	h.goroutines.Go(func() {
		defer cancel()
		repeated := h.dispatchUntilRepeated(ctx, serving, signals)
		if repeated {
			h.log.Warnf("Shortening the shutdown: messages that are not stored within %v are dropped", lastChance)
			wait.Sleep(ctx, lastChance)
		}
	})
	return ctx, cancel
}

// dispatchUntilRepeated returns true when a signal asks again for a shutdown that has begun, and false when ctx ends.
func (h *signalHandler) dispatchUntilRepeated(ctx, serving context.Context, signals <-chan os.Signal) bool {
	for requested := false; ; {
		select {
		case s := <-signals:
			h.log.Noticef("Trapped %q signal", s)
			a := actions[s]
			stops := a == actionQuit || a == actionTerm
			if serving.Err() == nil {
				h.dispatch(a)
			} else if stops && requested {
				return true
			}
			requested = requested || stops
		case <-ctx.Done():
			return false
		}
	}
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

func (h *signalHandler) quitIfLameDuck() {
	if h.lameDuck.Load() {
		h.quit()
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
