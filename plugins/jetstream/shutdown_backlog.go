package jetstream

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/wiring"
)

// maxShutdownStall is how long a shutdown waits for a store that commits nothing.
const maxShutdownStall = 5 * time.Second

// backlogs waits for the streams of a server that shuts down. Unconfirmed messages may keep arriving, so it waits for
// a mark in each inbox rather than for empty ones.
type backlogs struct {
	js         *JetStream
	dispatcher *delivery.Dispatcher
	byStream   map[*stream]*backlog
}

func newBacklogs(js *JetStream) *backlogs {
	return &backlogs{js: js, dispatcher: js.Broker.Sessions().Dispatcher(), byStream: make(map[*stream]*backlog)}
}

// store waits until the messages that are here or on their way are committed, and those that the streams make of them.
func (all *backlogs) store(ctx context.Context) {
	all.withdraw(ctx)
	all.dispatcher.DrainLeaderQueues(ctx)
	for range all.longestChain() {
		all.dispatcher.DrainPeers(ctx)
		all.mark()
		for !all.poll() && wait.SleepOn(ctx, all.js.env.Clock, drainPoll) {
		}
		if ctx.Err() != nil || !all.receivedMore() {
			return
		}
	}
}

// storeUnlessGrowing waits until the messages in the inboxes are committed. It returns early if the clients that stay
// connected publish faster than the streams store.
func (all *backlogs) storeUnlessGrowing(ctx context.Context) {
	clock := all.js.env.Clock
	disconnected := clock.Now().Add(2 * wiring.ClientGrace)
	all.withdraw(ctx)
	all.mark()
	initial := all.pendingBytes()
	for !all.poll() && wait.SleepOn(ctx, clock, drainPoll) {
		pending := all.pendingBytes()
		if clock.Now().Before(disconnected) {
			initial = max(initial, pending)
		}
		if pending > initial+initial/2 {
			return
		}
	}
}

// withdraw adds the streams that are not known yet, and has routes and gateways send them no further messages.
func (all *backlogs) withdraw(ctx context.Context) {
	known := len(all.byStream)
	for _, s := range all.js.servedStreams() {
		account := all.dispatcher.ActiveAccount(s.Account)
		if account != nil && all.byStream[s] == nil {
			all.byStream[s] = newBacklog(s, maxShutdownStall)
			account.Withdraw((*delivery.Target)(s.service.Target()), s.Config().Subjects)
		}
	}
	if len(all.byStream) > known && all.js.cluster != nil {
		all.dispatcher.DrainPeers(ctx)
		wait.SleepOn(ctx, all.js.env.Clock, delivery.HoldSettleTime)
	}
}

// longestChain returns how many inboxes a message can pass: its own, that of its rejected copy, and one for each
// stream that republishes.
func (all *backlogs) longestChain() int {
	length := 2
	for s := range all.byStream {
		if s.Config().Republish != nil {
			length++
		}
	}
	return length
}

func (all *backlogs) mark() {
	for _, b := range all.byStream {
		b.mark()
	}
}

// poll reports whether each stream has reached its mark or is stalled.
func (all *backlogs) poll() bool {
	finished := true
	for _, b := range all.byStream {
		finished = b.poll() != backlogMoving && finished
	}
	return finished
}

func (all *backlogs) receivedMore() bool {
	for s, b := range all.byStream {
		if received, _ := s.service.Target().Sent(); received > b.lastMessage {
			return true
		}
	}
	return false
}

func (all *backlogs) pendingBytes() (total int64) {
	for s := range all.byStream {
		total += s.service.Target().Pending()
	}
	return total
}
