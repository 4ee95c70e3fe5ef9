package ratelimit

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxKeySize is the size in bytes above which a key is replaced by its digest.
const maxKeySize = 128

// Driver is the ratelimit driver.
type Driver struct{}

// Describe implements [transform.Driver].
func (Driver) Describe() transform.Description {
	return transform.Description{
		Name:    "ratelimit",
		Summary: "limits messages or bytes per user, account, connection or subject",
		Hooks: transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver |
			transform.OnIngest,
		Reads:      transform.Subject | transform.Header | transform.Payload | transform.Account | transform.Publisher,
		State:      transform.Stateful,
		Effects:    true,
		Deployable: true,
		Options:    table,
	}
}

// Open implements [transform.Driver].
func (Driver) Open(ctx context.Context, settings *option.Settings, h host.Host) (transform.Transformer, error) {
	l := &limiter{config: readConfig(settings), host: h, opened: h.Now()}
	l.reason = fmt.Sprintf("rate limit exceeded: %d %s in %v per %s", l.rate, l.unit, l.interval, l.per)
	l.buckets.init()
	if payer := budget.From[budget.Payer](ctx); payer.SharesServer() {
		l.buckets.lease = payer.Account.NewLease()
	}
	if l.per != perConnection { // a connection is on one server
		l.joinCluster()
	}
	return l, nil
}

// limiter is an open driver.
type limiter struct {
	config
	host    host.Host
	opened  time.Time
	reason  string
	cluster *cluster // nil unless the limit is shared with other servers

	mu      sync.Mutex // guards all below, and the state of cluster
	buckets buckets
	key     []byte // scratch
}

// Transform implements [transform.Transformer].
func (l *limiter) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	if batch.Hook != transform.OnPublish && budget.From[budget.Preview](ctx) {
		for range batch.Messages {
			answer.Keep()
		}
		return nil
	}
	now := l.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	var b *bucket
	for i := range batch.Messages {
		m := &batch.Messages[i]
		if b == nil || l.per == perSubject && string(m.Subject) != string(batch.Messages[i-1].Subject) {
			var err error
			b, err = l.bucket(l.keyOf(batch, m), now)
			if err != nil {
				answer.Reject(err.Error())
				answer.MarkTemporary(answer.Answered() - 1)
				continue
			}
		}
		cost := int64(1)
		if l.unit == unitBytes {
			cost = int64(len(m.Header) + len(m.Payload))
		}
		admitted := l.take(b, cost)
		switch {
		case admitted:
			answer.Keep()
		case l.action == actionDrop && cost > l.burst:
			answer.Drop()
		case l.action == actionDrop:
			answer.Drop()
			answer.MarkTemporary(answer.Answered() - 1)
		case cost > l.burst:
			answer.Reject(fmt.Sprintf("rate limit exceeded: %d bytes are more than the burst of %d", cost, l.burst))
		default:
			answer.Reject(l.reason)
			answer.MarkTemporary(answer.Answered() - 1)
		}
	}
	return nil
}

func (l *limiter) now() time.Duration { return l.host.Now().Sub(l.opened) }

// keyOf returns the key of a message's bucket, which is valid until the next call. Unknown publishers share one key in
// each account.
func (l *limiter) keyOf(batch *transform.Batch, m *transform.Message) []byte {
	key := append(l.key[:0], batch.Account...)
	key = append(key, 0)
	switch p := batch.Publisher; {
	case l.per == perSubject:
		key = append(key, m.Subject...)
	case l.per == perUser && p != nil:
		key = append(key, p.Account...) // users of different accounts can have one name
		key = append(key, 0)
		key = append(key, p.User...)
	case l.per == perConnection && p != nil:
		key = binary.LittleEndian.AppendUint64(key, p.ID)
	}
	if len(key) > maxKeySize {
		digest := sha256.Sum256(key)
		key = append(key[:0], digest[:]...)
	}
	l.key = key
	return key
}

// bucket returns the bucket of a key with the tokens that it has now. A new one is full. If the budget refuses that,
// no other is evicted for it: a shortage must not lift a limit.
func (l *limiter) bucket(key []byte, now time.Duration) (*bucket, error) {
	b := l.buckets.use(key)
	if b != nil {
		l.refill(b, now)
		return b, nil
	}
	l.evict(now)
	b = &bucket{key: string(key), tokens: float64(l.burst), updated: now}
	err := l.buckets.add(b)
	if err != nil {
		return nil, err
	}
	return b, nil
}

func (l *limiter) refill(b *bucket, now time.Duration) {
	elapsed := now - b.updated
	if elapsed <= 0 {
		return
	}
	b.updated = now
	b.tokens = min(b.tokens+l.earned(elapsed), float64(l.burst))
	if l.cluster != nil {
		b.recent = max(b.recent-max(l.cluster.share*elapsed.Seconds(), l.earned(elapsed)), 0)
	}
}

// evict makes room for one bucket. It also removes up to two that are full, as these equal new ones.
func (l *limiter) evict(now time.Duration) {
	for range 2 {
		b := l.buckets.oldest()
		if b == nil {
			return
		}
		full := b.tokens+l.earned(now-b.updated) >= float64(l.burst)
		if !full && int64(len(l.buckets.byKey)) < l.maxKeys {
			return
		}
		l.buckets.remove(b)
	}
}

// roundingError is the part of a token by which the sum of many small refills may fall short.
const roundingError = 1e-6

// take removes tokens from a bucket, and reports false if it has too few.
func (l *limiter) take(b *bucket, cost int64) bool {
	if b.tokens+roundingError < float64(cost) || l.cluster != nil && b.recent >= l.cluster.share {
		return false
	}
	b.tokens -= float64(cost)
	if l.cluster != nil && cost > 0 {
		l.noteAdmitted(b, cost)
	}
	return true
}

// Close implements [transform.Transformer].
func (l *limiter) Close(context.Context) error {
	if l.cluster != nil {
		l.cluster.leave()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buckets.lease.Release()
	l.buckets.lease = nil // a report may still arrive
	l.buckets.init()
	return nil
}
