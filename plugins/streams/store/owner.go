package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// ownerPoll is the time between two attempts to open a store whose owner may be leaving.
const ownerPoll = 2 * time.Second

// shutdownAnnouncer is a driver's store that can tell other claimants that its owner is shutting down.
type shutdownAnnouncer interface {
	AnnounceShutdown(context.Context) error
}

// AnnounceShutdown lets a replacement of this server know that it can wait for the stores. It does not block. Internal
// use: only the server needs it.
func (s *Stores) AnnounceShutdown() {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, managed := range s.open {
		if !managed.planned.shared { // a shared store stays with the cluster
			managed.store.announceShutdown()
		}
	}
}

func (s *Store) announceShutdown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	announcer, ok := s.inner.(shutdownAnnouncer)
	if !ok || s.closing {
		return
	}
	s.drainers.Go(func() {
		if err := announcer.AnnounceShutdown(s.ctx); err != nil && s.ctx.Err() == nil {
			s.log.Warn("Cannot announce the shutdown, so a replacement may refuse to start",
				"store", s.name, "error", err)
		}
	})
}

// openAfterOwner is Open, but waits as long as ctx allows for an owner that is not known to be serving.
func (p *Planned) openAfterOwner(ctx context.Context, o Options) (*Store, error) {
	allowed := storefault.OwnerWaitFrom(ctx)
	began := time.Now()
	for isFirst := true; ; isFirst = false {
		s, err := Open(ctx, o)
		mayLeave := errors.Is(err, claim.ErrOwned) && !errors.Is(err, claim.ErrServing)
		if !mayLeave || time.Since(began) >= allowed.Limit {
			return s, err
		}
		if isFirst {
			o.Log.Warn("Waiting for the owner of the store to end", "reason", err, "timeout", allowed.Limit.String(),
				"otherwise", p.ownerAdvice())
		}
		if !errors.Is(err, claim.ErrLeaving) {
			// The owner may be serving, and this server a mistaken copy, which must not get ahead of its restart.
			ctx = withRole(ctx, claim.Returning)
		}
		wait.Sleep(ctx, ownerPoll)
		if allowed.Pausing != nil {
			allowed.Pausing()
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

func (p *Planned) ownerAdvice() string {
	advice := "Stop that server first, or give this one its own database or `prefix`"
	if p.written != nil && honoursClaims(p.Driver.Describe()) {
		advice += fmt.Sprintf(". To take the store from it, set `take_over` to true in store %q", p.Name)
	}
	return advice
}

// explainOwner adds the remedy to the error of a store that another server owns.
func (p *Planned) explainOwner(err error, role claim.Role) error {
	if !errors.Is(err, claim.ErrOwned) {
		return err
	}
	switch role {
	case claim.Command:
		return fmt.Errorf("%w.\nStop that server first. Commands that only read, such as inspect, verify and backup, "+
			"work while it runs", err)
	case claim.Server, claim.Candidate, claim.Standby:
		if errors.Is(err, claim.ErrTemporary) { // a later start can succeed without a change
			return fmt.Errorf("%w. %s", err, p.ownerAdvice())
		}
		var report option.Report
		report.Errorf(option.Position{}, "%v. %s", err, p.ownerAdvice())
		return refusedStart{report.Err()}
	}
	return err
}

// refusedStart is an error that counts as one of the configuration, so that no service manager repeats the start until
// the owner happens to be down.
type refusedStart struct{ error }

func (e refusedStart) Unwrap() []error { return []error{e.error, claim.ErrOwned} }
