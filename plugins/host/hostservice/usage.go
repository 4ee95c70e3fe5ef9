package hostservice

import (
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/host"
)

// BucketUsage calls visit for each copy that has keys, with the part of kv_memory that they take. That is 1 for a
// bucket that does not fit.
func (m *Manager) BucketUsage(visit func(account, bucket string, ratio float64)) {
	m.mu.Lock()
	lowest := make(map[*bucketSet]int64)
	for set := range maps.Values(m.buckets) {
		lowest[set] = slices.Min(set.limits)
	}
	m.mu.Unlock()
	for set, limit := range lowest {
		for account, c := range set.copies.Range {
			if ratio := c.(*bucketCopy).usage(limit); ratio > 0 {
				visit(account.(string), set.bucket, ratio)
			}
		}
	}
}

// oversizedError is the error of look-ups in a bucket that does not fit into kv_memory.
type oversizedError struct{ error }

func (e oversizedError) Unwrap() error { return e.error }

func oversized(bucket string, limit int64) error {
	return oversizedError{fmt.Errorf("%w: the bucket %q needs more than the %d bytes of grants.kv_memory",
		host.ErrLimit, bucket, limit)}
}

func (c *bucketCopy) isOversized() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	_, isOversized := c.err.(oversizedError)
	return isOversized
}

// size returns the bytes of the live keys.
func (c *bucketCopy) size() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.table == nil {
		return 0
	}
	return c.table.bytes
}

func (c *bucketCopy) usage(limit int64) float64 {
	if c.isOversized() {
		return 1
	}
	return min(float64(c.size())/float64(limit), 1)
}
