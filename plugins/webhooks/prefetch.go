package webhooks

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	// prefetchTime is how much work a server fetches ahead of its slots. A slower receiver gains nothing by that, and
	// its messages stay available to the other servers.
	prefetchTime = 20 * time.Millisecond
	// prefetchBytes limits a pull request that fetches ahead. There is none while the server holds as much.
	prefetchBytes = 4 << 20
	// prefetchShare is the part of max_ack_pending, as a divisor, up to which one server fetches ahead.
	prefetchShare = 4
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
func (p *prefetch) messages(concurrency int, consumer *jetstream.ConsumerConfig) int {
	if p.took == 0 || consumer.MaxDeliver == 1 { // a crash would use up the only delivery of untried messages
		return 0
	}
	ahead := min(int(prefetchTime/p.took), maxWaiting) * concurrency
	if consumer.MaxAckPending > 0 {
		ahead = min(ahead, consumer.MaxAckPending/prefetchShare-concurrency)
	}
	return max(min(ahead, maxWaiting), 0)
}
