package hostservice

import (
	"maps"
	"slices"
)

// BucketUsage calls visit for each copy that has keys, with the part of kv_memory that they take. That is 1 for a
// bucket that does not fit.
func (m *Manager) BucketUsage(visit func(account, bucket string, ratio float64)) {
	m.mu.Lock()
	sets := slices.Collect(maps.Values(m.buckets))
	m.mu.Unlock()
	for _, set := range sets {
		for account, c := range set.copies.Range {
			if ratio := c.(*bucketCopy).usage(set.limit); ratio > 0 {
				visit(account.(string), set.bucket, ratio)
			}
		}
	}
}

// oversizedError is the error of look-ups in a bucket that does not fit into kv_memory.
type oversizedError struct{ error }

func (e oversizedError) Unwrap() error { return e.error }

func (c *bucketCopy) usage(limit int64) float64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if _, isOversized := c.err.(oversizedError); isOversized {
		return 1
	}
	if c.table == nil {
		return 0
	}
	return min(float64(c.table.bytes)/float64(limit), 1)
}
