package budget

import (
	"context"

	"github.com/trellismq/trellis/internal/base/wait"
)

// takeScratch charges the temporary memory of a compilation, and returns the function that releases it.
//
// Under a configured limit it counts only as far as there is any to spare, so that the version which is to be replaced
// goes on working. Otherwise it must fit the free memory, but counts only against other compilations: they can wait
// for it, whereas other work would be refused.
func (p Payer) takeScratch(ctx context.Context, bytes int64) (release func(), err error) {
	a := p.Account
	if !a.sharesServer() || bytes == 0 {
		bytes = min(bytes, a.Spare())
		a.Force(bytes)
		return func() { a.Release(bytes) }, nil
	}
	s := a.server
	err = wait.Take(ctx, s.scratchQueue)
	if err != nil {
		return nil, err
	}
	defer func() { <-s.scratchQueue }()
	for {
		others := s.scratch.Load()
		alone := others == 0
		fits := s.makeRoom(runningInSmallAccount, others+bytes-s.Limit()/scratchPart)
		mustRun := alone && p.Committed
		if fits || mustRun {
			break
		}
		if alone {
			return nil, a.refuse(a.shortage(bytes))
		}
		select {
		case <-s.scratchFreed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	s.addScratch(bytes)
	return func() {
		s.addScratch(-bytes)
		select {
		case s.scratchFreed <- struct{}{}:
		default:
		}
	}, nil
}

func (s *Server) addScratch(bytes int64) {
	chargedHeap.Add(bytes)
	s.scratch.Add(bytes)
}
