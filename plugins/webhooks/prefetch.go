package webhooks

import (
	"slices"
	"time"
)

const (
	// prefetchTime is how much work a server fetches ahead of its slots. A slower receiver gains nothing by that, and
	// its messages stay available to the other servers.
	prefetchTime = 20 * time.Millisecond
	// surplusTime is how long an untried message may wait for a slot. After that the estimate was wrong, and it is
	// given back: another server may be faster, and the consumer may be paused, purged or deleted.
	surplusTime = 5 * prefetchTime
	// prefetchBytes limits a pull request that fetches ahead. There is none while the server holds as much.
	prefetchBytes = 4 << 20
	// prefetchShare is the part of max_ack_pending, as a divisor, up to which one server fetches ahead.
	prefetchShare = 4
	// prefetchDeliveries is the smallest max_deliver that has one to spare. A crash uses one of each held message.
	prefetchDeliveries = 10
)

// prefetch estimates how many messages to fetch ahead. The zero value fetches none.
type prefetch struct {
	took time.Duration // the moving average of the recent deliveries
}

func (p *prefetch) noteDelivery(took time.Duration) {
	if p.took == 0 {
		p.took = max(took, time.Microsecond) // a coarse clock gives 0
		return
	}
	p.took += (took - p.took) / 8
}

// messages returns how many messages to hold besides those in the slots.
func (p *prefetch) messages(concurrency int, state consumerState) int {
	consumer := state.config
	// With some leaders, giving a message back uses a delivery too.
	hasDeliveriesToSpare := consumer.MaxDeliver <= 0 || consumer.MaxDeliver >= prefetchDeliveries && state.takesBack
	isSequential := concurrency == 1 // giving messages back can reorder them
	if p.took == 0 || !hasDeliveriesToSpare || isSequential {
		return 0
	}
	ahead := min(int(prefetchTime/p.took), maxWaiting) * concurrency
	if consumer.MaxAckPending > 0 {
		ahead = min(ahead, consumer.MaxAckPending/prefetchShare-concurrency)
	}
	return max(min(ahead, maxWaiting), 0)
}

// watchSurplus makes sure that giveBackSurplus follows a message that has to wait for a slot.
func (p *puller) watchSurplus() {
	if !p.watchesSurplus && len(p.held) > p.target.Load().concurrency {
		p.watchesSurplus = true
		p.surplus.Reset(surplusTime)
	}
}

// giveBackSurplus keeps only as many untried messages as there are free slots, once one of the others is overdue.
func (p *puller) giveBackSurplus() {
	p.watchesSurplus = false
	surplus := slices.DeleteFunc(slices.Clone(p.queue), func(d *delivery) bool {
		return !d.fetchedAhead || !d.trial.isUntried() || d.next > 0
	})
	free := max(p.target.Load().concurrency-p.busySlots(), 0)
	surplus = surplus[min(free, len(surplus)):]
	if len(surplus) == 0 {
		return
	}
	if time.Since(surplus[0].receivedAt) >= surplusTime {
		p.prefetch = prefetch{}
		p.giveBack(surplus)
	}
	p.watchSurplus()
}

// giveBack returns queued messages to the consumer. It begins with the last, because the consumer puts each in front.
func (p *puller) giveBack(queued []*delivery) {
	for _, d := range slices.Backward(queued) {
		if !p.acker.tryReserve() {
			break
		}
		p.release(d, giveBack)
	}
	p.queue = slices.DeleteFunc(p.queue, func(d *delivery) bool { return !p.held[d] })
	p.acker.flush()
}
