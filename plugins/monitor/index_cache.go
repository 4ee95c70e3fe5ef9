package monitor

// IndexCache describes the cache of index pages that all streams and stores of the server share.
type IndexCache struct {
	Limit     int64  `json:"limit_bytes"`
	Bytes     int64  `json:"bytes"`
	Pages     int    `json:"pages"`
	Loads     uint64 `json:"loads"`     // pages that were read from a store
	Evictions uint64 `json:"evictions"` // pages that were dropped to stay within the limit
}

// indexCache returns that of the source, or nil if the server has no stores.
func (s *Source) indexCache() *IndexCache {
	if s.IndexCache == nil {
		return nil
	}
	return s.IndexCache()
}

var indexCacheMetrics = []metric[*IndexCache]{
	{"limit_bytes", "Memory budget for index pages.", gauge, func(c *IndexCache) float64 { return float64(c.Limit) }},
	{"bytes", "Memory that index pages take.", gauge, func(c *IndexCache) float64 { return float64(c.Bytes) }},
	{"pages", "Index pages in memory.", gauge, func(c *IndexCache) float64 { return float64(c.Pages) }},
	{"loads", "Index pages read from a store.", counter, func(c *IndexCache) float64 { return float64(c.Loads) }},
	{"evictions", "Index pages dropped to stay within the budget.", counter,
		func(c *IndexCache) float64 { return float64(c.Evictions) }},
}
