package peer

import (
	"context"
	"sync"
	"time"
)

const (
	// activateInterval is how often an account that could not be activated is tried again.
	activateInterval = 2 * time.Second
	loadTimeout      = 10 * time.Second
	// maxLoads bounds the accounts that are fetched at a time.
	maxLoads = 16
)

// Activation says which interest of peers activates an account that has no client here. The zero value activates none.
type Activation struct {
	// Wants is asked about the interest in inactive accounts. It must not take locks.
	Wants func(account, subject, queue string) bool
	// Load defines an account that is fetched on demand.
	Load func(ctx context.Context, name string) error
}

// activator activates the accounts that peers have wanted interest in.
type activator struct {
	Activation
	host   *Host
	ctx    context.Context // ends at close
	cancel context.CancelFunc
	added  chan struct{} // signals an addition to pending
	done   sync.WaitGroup

	mu      sync.Mutex // guards pending
	pending map[string]struct{}
}

// Activate applies an Activation until Close. It must precede the first connection.
func (h *Host) Activate(a Activation) {
	if a.Wants == nil {
		return
	}
	h.activator = &activator{Activation: a, host: h, added: make(chan struct{}, 1)}
	h.activator.ctx, h.activator.cancel = context.WithCancel(context.Background())
	h.activator.done.Go(h.activator.run)
}

func (v *activator) close() {
	if v != nil {
		v.cancel()
		v.done.Wait()
	}
}

// notice receives a peer's interest in an inactive account. It does nothing for a nil activator.
func (v *activator) notice(account, subject, queue string) {
	if v == nil || !v.Wants(account, subject, queue) {
		return
	}
	v.mu.Lock()
	if v.pending == nil {
		v.pending = make(map[string]struct{})
	}
	v.pending[account] = struct{}{}
	v.mu.Unlock()
	select {
	case v.added <- struct{}{}:
	default:
	}
}

func (v *activator) run() {
	var failed []string
	var retry <-chan time.Time // nil unless some have failed
	release := func() {}
	for {
		select {
		case <-v.ctx.Done():
			release()
			return
		case <-retry:
			v.host.noticeAgain(failed)
			failed, retry = nil, nil
		case <-v.added:
			failed = append(failed, v.activatePending()...)
		}
		if len(failed) > 0 && retry == nil {
			release()
			retry, release = v.host.dispatcher.Clock().After(activateInterval)
		}
	}
}

// activatePending returns the accounts that it could not activate.
func (v *activator) activatePending() (failed []string) {
	v.mu.Lock()
	names := v.pending
	v.pending = nil
	v.mu.Unlock()
	var loads sync.WaitGroup
	var failedMu sync.Mutex
	slots := make(chan struct{}, maxLoads)
	for name := range names {
		slots <- struct{}{}
		loads.Go(func() {
			defer func() { <-slots }()
			if err := v.activate(name); err != nil {
				v.host.log.Debugf("Cannot activate account %q, in which another server has interest: %v", name, err)
				failedMu.Lock()
				defer failedMu.Unlock()
				failed = append(failed, name)
			}
		})
	}
	loads.Wait()
	return failed
}

func (v *activator) activate(name string) error {
	d := v.host.dispatcher
	if !d.HasAccount(name) {
		ctx, cancel := context.WithTimeout(v.ctx, loadTimeout)
		defer cancel()
		if err := v.Load(ctx, name); err != nil {
			return err
		}
	}
	_, err := d.Account(name)
	return err
}

// noticeAgain passes the present interest in some accounts to the activator, if they are still inactive.
func (h *Host) noticeAgain(names []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for c := range h.mu.established {
		c.interest.mu.Lock()
		for _, name := range names {
			if r := c.interest.remote[name]; r != nil && r.account == nil {
				for key, e := range r.entries {
					subject, queue := e.names(key)
					h.activator.notice(name, subject, queue)
				}
			}
		}
		c.interest.mu.Unlock()
	}
}
