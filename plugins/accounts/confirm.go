package accounts

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

// A cache gets no sync, and so has missed what was pushed or deleted while it was stopped. After a start, it asks the
// other servers about each document that it holds. Until one answers, it serves what it has.

// firstConfirmPause is the first pause between two rounds of questions. Later ones double.
const firstConfirmPause = 10 * time.Millisecond

// confirmCache asks until each document is confirmed or replaced.
func (p *peers) confirmCache() {
	defer p.endWait()
	kept, err := p.keeper.List(p.ctx)
	if err != nil {
		p.keeper.log.Errorf("Error listing account JWTs: %v", err)
		return
	}
	kept = slices.DeleteFunc(kept, isTombstone)
	for pause := firstConfirmPause; len(kept) > 0; pause *= 2 {
		if p.alone(strings.Replace(lookupSubject, "*", kept[0].Account, 1)) {
			pause = min(pause, retry/10) // looking for a responder costs nothing
		} else {
			kept = p.unconfirmed(kept)
		}
		pause = min(pause, p.options.Interval)
		if len(kept) > 0 && !wait.Sleep(p.ctx, pause) {
			return
		}
	}
}

// unconfirmed asks about all documents at once, and returns those without an answer.
func (p *peers) unconfirmed(kept []auth.Kept) (left []auth.Kept) {
	isConfirmed := make([]bool, len(kept))
	var asking sync.WaitGroup
	for i, one := range kept {
		asking.Go(func() { isConfirmed[i] = p.confirm(one.Account) })
	}
	asking.Wait()
	for i, one := range kept {
		if !isConfirmed[i] {
			left = append(left, one)
		}
	}
	return left
}

// confirm saves what another server has for an account: its document, or else its deletion. It reports whether any
// server has answered.
func (p *peers) confirm(account string) bool {
	var deletion sync.WaitGroup // at the same time, since an empty answer may take until the timeout
	deletion.Go(func() { p.copyDocument(auth.DeletionPrefix + account) })
	q := p.copyDocument(account)
	if len(q.document) > 0 {
		return true
	}
	deletion.Wait()
	return q.without > 0
}

// copyDocument looks a document up, and saves it if it is newer. It returns the finished lookup.
func (p *peers) copyDocument(name string) *pendingLookup {
	q := p.lookUp(name)
	<-q.answered
	if len(q.document) > 0 {
		p.merge(name, q.document)
	}
	return q
}

// awaitConfirmation delays a login right after a start, for at most half of its time.
func (k *Keeper) awaitConfirmation(ctx context.Context) {
	p := k.peers.Load()
	if p == nil || p.waitEnds.Err() != nil {
		return
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	select {
	case <-p.waitEnds.Done():
	case <-ctx.Done():
	}
}
