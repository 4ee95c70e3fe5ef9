package ratelimit

import (
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
)

// bucket is the state of one key.
type bucket struct {
	key     string
	tokens  float64       // negative while the cluster is in debt
	updated time.Duration // when tokens were last added, since the limiter was opened
	// recent is what this server has admitted lately. It falls by the server's share each second.
	recent float64
	// unreported is what this server has admitted since its last report.
	unreported uint64

	newer, older *bucket
}

func (b *bucket) memory() int64 { return int64(bucketMemory + len(b.key)) }

// buckets is a table of buckets in the order of their last use.
type buckets struct {
	byKey map[string]*bucket
	// ends joins both ends of the list: its older is the newest bucket, and its newer the oldest.
	ends bucket
	// lease pays for each bucket. It is nil without a payer, or if Reserve has paid.
	lease *budget.Lease
}

func (t *buckets) init() {
	t.byKey = make(map[string]*bucket)
	t.ends.newer = &t.ends
	t.ends.older = &t.ends
}

// use returns the bucket of a key and makes it the newest, or returns nil.
func (t *buckets) use(key []byte) *bucket {
	b := t.byKey[string(key)]
	if b != nil && b != t.ends.older {
		b.unlink()
		t.link(b)
	}
	return b
}

func (t *buckets) add(b *bucket) error {
	err := t.lease.Take(b.memory())
	if err != nil {
		return err
	}
	t.byKey[b.key] = b
	t.link(b)
	return nil
}

// oldest returns the least recently used bucket, or nil.
func (t *buckets) oldest() *bucket {
	if len(t.byKey) == 0 {
		return nil
	}
	return t.ends.newer
}

func (t *buckets) remove(b *bucket) {
	t.lease.Return(b.memory())
	delete(t.byKey, b.key)
	b.unlink()
}

func (t *buckets) link(b *bucket) {
	b.newer = &t.ends
	b.older = t.ends.older
	b.older.newer = b
	t.ends.older = b
}

func (b *bucket) unlink() {
	b.newer.older = b.older
	b.older.newer = b.newer
	b.newer = nil
	b.older = nil
}
