package tenure

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

// closeTimeout is how long a driver may take to close.
const closeTimeout = 10 * time.Second

// Tenure counts the holders of something opened, and has it closed when the last of them lets go. Its methods may be
// called concurrently.
type Tenure struct {
	close   func(ctx context.Context) error
	log     *slog.Logger
	holders atomic.Int64
	closed  chan struct{}
}

// Begin makes a tenure with one holder, the caller. The function closes what is held; it is called once, on a goroutine
// of its own, and what it returns or panics with goes to the log.
func Begin(log *slog.Logger, end func(ctx context.Context) error) *Tenure {
	t := &Tenure{close: end, log: log, closed: make(chan struct{})}
	t.holders.Store(1)
	return t
}

// Hold adds a holder. Only a holder may do so.
func (t *Tenure) Hold() { t.holders.Add(1) }

// TryHold adds a holder, unless the count has already dropped to zero. Any goroutine may call it.
func (t *Tenure) TryHold() bool {
	for n := t.holders.Load(); n > 0; n = t.holders.Load() {
		added := t.holders.CompareAndSwap(n, n+1)
		if added {
			return true
		}
	}
	return false
}

// Release ends the caller's holding.
func (t *Tenure) Release() {
	if t.holders.Add(-1) == 0 {
		go t.end()
	}
}

// Closed is closed when what was held is closed.
func (t *Tenure) Closed() <-chan struct{} { return t.closed }

func (t *Tenure) end() {
	defer close(t.closed)
	defer func() {
		if r := recover(); r != nil {
			t.log.Error("closing failed", "error", Caught(r))
		}
	}()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := t.close(ctx); err != nil {
		t.log.Error("closing failed", "error", err)
	}
}
