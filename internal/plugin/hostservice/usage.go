package hostservice

import (
	"maps"
	"slices"
)

// BucketUsage says how full the copy of a bucket is.
type BucketUsage struct {
	Account, Bucket string
	// Ratio is the part of kv_memory that the live keys take. It is 1 for a bucket that does not fit.
	Ratio float64
}

// BucketUsage returns the usage of each copy that has keys, in no order.
func (m *Manager) BucketUsage() (all []BucketUsage) {
	m.mu.Lock()
	sets := slices.Collect(maps.Values(m.buckets))
	m.mu.Unlock()
	for _, set := range sets {
		for account, c := range set.copies.Range {
			if ratio := c.(*bucketCopy).usage(set.limit); ratio > 0 {
				all = append(all, BucketUsage{Account: account.(string), Bucket: set.bucket, Ratio: ratio})
			}
		}
	}
	return all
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
